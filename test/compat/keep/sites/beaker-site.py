# beaker-site.py HTTP_PORT PORT DIRECTORY: Beaker's sessions with a signed cookie, and its cache.
import sys
from wsgiref.simple_server import make_server

from beaker.middleware import CacheMiddleware, SessionMiddleware

http_port, port, directory = sys.argv[1:]


def site(environ, start_response):
    session, user = environ["beaker.session"], environ["QUERY_STRING"]
    if environ["PATH_INFO"] == "/login":
        session["user"] = user
        session.save()
        environ["beaker.cache"].get_cache("pages", expire=3600).put(f"home-{user}", "page")
    start_response("200 OK", [])
    return [session.get("user", "").encode()]


store = {"type": "ext:memcached", "url": f"127.0.0.1:{port}", "lock_dir": directory}
app = CacheMiddleware(SessionMiddleware(site, secret="only for this test", **store), **store)
make_server("127.0.0.1", int(http_port), app).serve_forever()
