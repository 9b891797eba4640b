"""The Django site. See site.ts for its pages and the protocol."""
import json
import os
import sys
import time

import django
from django.conf import settings
from django.core.cache import cache
from django.core.cache.utils import make_template_fragment_key
from django.core.handlers.wsgi import WSGIHandler
from django.core.signals import got_request_exception
from django.http import HttpResponse
from django.template import Context, Template
from django.test import RequestFactory
from django.urls import path
from django.views.decorators.cache import cache_page

guide = {}
exec(os.environ["SETTINGS"], guide)
settings.configure(
    CACHES=guide["CACHES"],
    SESSION_ENGINE=guide["SESSION_ENGINE"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates"}],
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    SECRET_KEY="test",
    LOGGING={"version": 1},  # Rendering a report of each error would take longer than the page.
)
django.setup()
DATA = os.environ["DATA"]
CARDS = Template("{% load cache %}{% for n in numbers %}{% cache 600 card group n %}{{ card }}{% endcache %}{% endfor %}")


def user_page(request):
    return HttpResponse(request.session.get("user", "-"))


def login_page(request, name):
    request.session.cycle_key()  # as django.contrib.auth.login does
    request.session.update({"user": name, "data": DATA})
    return user_page(request)


def logout_page(request):
    request.session.flush()  # as django.contrib.auth.logout does
    return HttpResponse("-")


def session_page(request, action, name):
    session = request.session
    if action == "login":
        cache.set(session.cache_key, {"user": name}, settings.SESSION_COOKIE_AGE)
    found = session.get("user", "-")
    if action == "change" and found != "-":
        session["user"] = name
    if action == "logout":
        session.flush()
    return HttpResponse(found)


def home_page(request, name, fragment):
    response = user_page(request) if name == "-" else login_page(request, name)
    cache.get_or_set(f"template.cache.{fragment}", "html")
    return response


def visits_page(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    return HttpResponse(request.session["visits"])


def render_page(request, group):
    misses = 0

    def card():
        nonlocal misses
        misses += 1
        return DATA

    CARDS.render(Context({"numbers": range(20), "group": group, "card": card}))
    return HttpResponse(misses)


def delete_page(request, group):
    return HttpResponse(sum(cache.delete(make_template_fragment_key("card", [group, n])) for n in range(10)))


@cache_page(3600)
def large_page(request, number):
    return HttpResponse(os.urandom(20_000).hex())


def clear_page(request):
    pages = {f"page:{number}": "old" for number in range(50)}
    assert cache.set_many(pages) == []
    cache.clear()
    return HttpResponse(len(cache.get_many(pages)))


def hits_page(request):
    cache.add("hits", 0, None)
    return HttpResponse(cache.incr("hits"))


def route(request, url):
    page, *args = url.split("/")
    return globals()[f"{page}_page"](request, *args)


urlpatterns = [path("<path:url>", route)]
application = WSGIHandler()
got_request_exception.connect(lambda **_: errors.append(repr(sys.exc_info()[1])), weak=False)
for line in sys.stdin:
    url, cookie = line.split()
    errors = []
    environ = RequestFactory().get(f"/{url}", HTTP_COOKIE="" if cookie == "-" else f"sessionid={cookie}").environ
    start = time.perf_counter()
    response = application(environ, lambda status, headers: None)
    response.close()
    ms = (time.perf_counter() - start) * 1000
    if "sessionid" in response.cookies:
        cookie = response.cookies["sessionid"].value or "-"
    if response.status_code == 200:
        outcome = {"isServed": True, "body": response.content.decode(), "errors": ""}
    else:
        outcome = {"isServed": False, "body": "-", "errors": " ".join(errors) or repr(response)}
    print(json.dumps({**outcome, "cookie": cookie, "ms": ms}), flush=True)
