"""A Django site with sessions and a cached fragment. See frameworks.ts for the protocol."""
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
    LOGGING={"version": 1},  # Rendering a report of each error would take longer than the page.
)
django.setup()


def page(request, name, fragment):
    if name == "logout":
        request.session.flush()  # as django.contrib.auth.logout does
        return HttpResponse("-")
    if name != "-":
        request.session.cycle_key()  # as django.contrib.auth.login does
        request.session.update({"user": name, "data": os.environ["DATA"]})
    user = request.session.get("user", "-")
    cache.get_or_set(f"template.cache.{fragment}", "html")
    return HttpResponse(user)


urlpatterns = [path("<name>/<fragment>", page)]
browser = Client(raise_request_exception=False)
for line in sys.stdin:
    cookie, name, fragment = line.split()
    browser.cookies.clear()
    if cookie != "-":
        browser.cookies["sessionid"] = cookie
    response = browser.get(f"/{name}/{fragment}")
    if "sessionid" in response.cookies:
        cookie = response.cookies["sessionid"].value or "-"
    if response.status_code == 200:
        print("ok", cookie, response.content.decode(), flush=True)
    else:
        print("failed", cookie, "-", repr(response.exc_info[1] if response.exc_info else response), flush=True)
