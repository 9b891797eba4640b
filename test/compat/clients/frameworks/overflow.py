"""A Django site with cache_page and cache sessions. See frameworks.test.ts for the protocol."""
import os
import time

import django
from django.conf import settings
from django.http import HttpResponse
from django.urls import path
from django.views.decorators.cache import cache_page
from pymemcache.exceptions import MemcacheUnexpectedCloseError

PAGE_BYTES = 40_000
PAGES = 120

guide = {}
exec(os.environ["SETTINGS"], guide)
settings.configure(
    CACHES=guide["CACHES"],
    SESSION_ENGINE=guide["SESSION_ENGINE"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    SECRET_KEY="test",
)
django.setup()

from django.core.cache import cache
from django.test import Client


@cache_page(3600)
def page(request, number):
    return HttpResponse(os.urandom(PAGE_BYTES))


def login(request, number):
    request.session["user"] = number
    return HttpResponse()


def me(request):
    return HttpResponse(str(request.session.get("user")))


urlpatterns = [path("page/<int:number>", page), path("login/<int:number>", login), path("me", me)]
visitors = {}
count = 0


def visit():
    """The test client raises whatever would be an HTTP 500."""
    global count
    count += 1
    visitor = Client()
    assert visitor.get(f"/page/{count}").status_code == 200
    if count % 4 == 0:
        assert visitor.get(f"/login/{count}").status_code == 200
        visitors[count] = visitor


def is_back():
    try:
        cache.set("probe", 1)
        return cache.get("probe") == 1
    except (OSError, MemcacheUnexpectedCloseError):
        return False


for _ in range(PAGES):
    visit()
print("overflowed", flush=True)
try:
    while True:
        visit()
        time.sleep(0.01)
except (OSError, MemcacheUnexpectedCloseError):
    print("disconnected", flush=True)
input()
while not is_back():
    time.sleep(0.05)
for _ in range(PAGES):
    visit()
assert Client().get("/page/0").content == Client().get("/page/0").content, "pages are not cached"
lost = [number for number, each in visitors.items() if each.get("/me").content != b"%d" % number]
print(f"{len(visitors)} sessions, {len(lost)} lost")
