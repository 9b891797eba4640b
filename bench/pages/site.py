"""A Django site that times its pages. See sites.ts for the protocol."""
import os
import sys
import time
import django
from django.conf import settings
from django.core.cache import cache
from django.core.cache.utils import make_template_fragment_key
from django.core.handlers.wsgi import WSGIHandler
from django.http import HttpResponse
from django.template import Context, Template
from django.test import RequestFactory
from django.urls import path

guide = {}
exec(os.environ["SETTINGS"], guide)
settings.configure(
    CACHES=guide["CACHES"],
    SESSION_ENGINE=guide["SESSION_ENGINE"],
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates"}],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    DEBUG_PROPAGATE_EXCEPTIONS=True,
)
django.setup()
DATA = os.environ["DATA"]
CARDS = Template("{% load cache %}{% for n in numbers %}{% cache 600 card group n %}{{ card }}{% endcache %}{% endfor %}")


def render(request, group):
    misses = 0

    def card():
        nonlocal misses
        misses += 1
        return DATA

    CARDS.render(Context({"numbers": range(20), "group": group, "card": card}))
    return HttpResponse(misses)


def delete(request, group):
    return HttpResponse(sum(cache.delete(make_template_fragment_key("card", [group, n])) for n in range(10)))


def login(request, group):
    request.session.cycle_key()  # as django.contrib.auth.login does
    request.session.update({"user": "alice", "data": DATA})
    return visit(request, group)


def visit(request, group):
    return HttpResponse(request.session.get("user"))


urlpatterns = [path(f"{view.__name__}/<group>", view) for view in (render, delete, login, visit)]
application = WSGIHandler()
cookie = ""
for line in sys.stdin:
    action, group = line.split()
    environ = RequestFactory().get(f"/{action}/{group}", HTTP_COOKIE=cookie if action == "visit" else "").environ
    start = time.perf_counter()
    response = application(environ, lambda status, headers: None)
    response.close()
    milliseconds = (time.perf_counter() - start) * 1000
    if action == "login":
        cookie = "sessionid=" + response.cookies["sessionid"].value
    print(milliseconds, response.content.decode(), flush=True)
