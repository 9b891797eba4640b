"""The Python clients of settings.test.ts, which describes the protocol."""
import sys

software, port, settings = sys.argv[1:]
address = f"127.0.0.1:{port}"


def django():
    from django.core.cache.backends.memcached import PyMemcacheCache

    return PyMemcacheCache(address, {"OPTIONS": eval(f"{{{settings}}}")})


def flask_session():
    import pylibmc

    exec(settings, scope := {})
    return pylibmc.Client([address], behaviors=scope["behaviors"])


def celery():
    from celery import Celery

    exec(settings, scope := {})
    app = Celery(backend=f"cache+pylibmc://{address}/")
    app.conf.update(cache_backend_options=scope["cache_backend_options"])
    return app.backend


client = {"Django": django, "Flask-Session": flask_session, "Celery": celery}[software]()
client.set("user", "alice")
print("ready", flush=True)
for line in sys.stdin:
    try:
        user = client.get("user")
    except Exception:
        user = None
    print(line.strip(), "hit" if user == "alice" else "failed", flush=True)
