"""A Django site with cache sessions. See ../proxy.test.ts for the protocol."""
import json
import select
import sys
import time

import django
from django.conf import settings
from django.http import HttpResponse
from django.urls import path

address, prefix = sys.argv[1:]
backend = "django.core.cache.backends.memcached.PyMemcacheCache"
settings.configure(
    CACHES={"default": {"BACKEND": backend, "LOCATION": address}},
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    SECRET_KEY="test",
)
django.setup()

from django.core.cache import cache
from django.test import Client


def visit(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    return HttpResponse(f"{request.session['visits']} {cache.incr(prefix)}")


urlpatterns = [path("", visit)]
users = [Client() for _ in range(20)]
cache.set(prefix, 0, None)
rounds, errors, slowest_s = 0, [], 0
while not select.select([sys.stdin], [], [], 0.01)[0]:
    began = time.monotonic()
    try:
        got = users[rounds % len(users)].get("/").content.decode()
        assert got == f"{rounds // len(users) + 1} {rounds + 1}", f"round {rounds}: {got}"
    except Exception as error:
        errors.append(repr(error))
    slowest_s = max(slowest_s, time.monotonic() - began)
    rounds += 1
    if rounds == len(users):
        print("ready", flush=True)
print(json.dumps({"rounds": rounds, "errors": errors[:3], "slowestMs": round(slowest_s * 1000)}))
