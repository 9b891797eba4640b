"""A Django site with sessions and a cached fragment. See crawlers.test.ts for the protocol."""
import os
import sys
import django
from django.conf import settings
from django.core.cache import cache
from django.http import HttpResponse
from django.test import Client
from django.urls import path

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


def page(request, name):
    if name != "-":
        request.session.cycle_key()  # as django.contrib.auth.login does
        request.session.update({"user": name, "data": os.environ["DATA"]})
    cache.get_or_set("template.cache.menu", "menu")
    return HttpResponse(request.session.get("user", "-"))


urlpatterns = [path("<name>", page)]
browser = Client()
for line in sys.stdin:
    cookie, name = line.split()
    browser.cookies.clear()
    if cookie != "-":
        browser.cookies["sessionid"] = cookie
    try:
        response = browser.get(f"/{name}")
        assert response.status_code == 200, response
        print("ok", browser.cookies["sessionid"].value or "-", response.content.decode(), flush=True)
    except Exception as error:
        print("failed", repr(error), flush=True)
