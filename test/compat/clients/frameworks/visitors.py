"""Logged-in users of a Django or Flask site. See maintenance.test.ts for the protocol."""
import os
import select
import sys
import time

USERS = 10
SETTINGS = os.environ["SETTINGS"]


def django_site():
    global urlpatterns
    import django
    from django.conf import settings
    from django.http import HttpResponse
    from django.test import Client
    from django.urls import path

    guide = {}
    exec(SETTINGS, guide)
    settings.configure(
        CACHES=guide["CACHES"],
        SESSION_ENGINE=guide["SESSION_ENGINE"],
        MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
        ROOT_URLCONF=__name__,
        ALLOWED_HOSTS=["testserver"],
        SECRET_KEY="test",
    )
    django.setup()
    urlpatterns = [path("", lambda request: HttpResponse(count_visit(request.session)))]
    return Client, lambda response: response.content


def flask_site():
    import flask

    app = flask.Flask("site")
    app.testing = True
    exec(SETTINGS, {"app": app})
    app.route("/")(lambda: count_visit(flask.session))
    return app.test_client, lambda response: response.data


def count_visit(session):
    session["visits"] = session.get("visits", 0) + 1
    return str(session["visits"])


create_browser, body_of = django_site() if sys.argv[1] == "django" else flask_site()
browsers = [create_browser() for _ in range(USERS)]
for browser in browsers:
    browser.get("/")
print("ready", flush=True)
visits = logouts = errors = longest = 0
while True:
    began = time.monotonic()
    try:
        logouts += int(body_of(browsers[visits % USERS].get("/"))) == 1
    except Exception as error:
        errors += 1
        print(repr(error), file=sys.stderr, flush=True)
    visits += 1
    longest = max(longest, time.monotonic() - began)
    if select.select([sys.stdin], [], [], 0.02)[0]:
        label = sys.stdin.readline().strip()
        print(f"{label}: {visits} {logouts} {errors} {round(1000 * longest)}", flush=True)
        visits = logouts = errors = longest = 0
