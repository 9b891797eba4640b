"""The Flask site. See site.ts for its pages and the protocol."""
import json
import os
import sys
import time
from pathlib import Path

import flask

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).parents[3] / "examples/clients"))

app = flask.Flask("site")
app.testing = True
guide = {"app": app}
exec(os.environ["SETTINGS"].replace("from pylibmc import", "from retrying_pylibmc import"), guide)


@app.route("/visits")
def visits_page():
    flask.session["visits"] = flask.session.get("visits", 0) + 1
    return str(flask.session["visits"])


@app.route("/echo/<text>")
def echo_page(text):
    cache = guide["cache"]
    assert cache.set("page", text) and cache.get("page") == text and cache.delete("page")
    return text


browser = app.test_client(use_cookies=False)
for line in sys.stdin:
    url, cookie = line.split()
    start = time.perf_counter()
    try:
        response = browser.get(f"/{url}", headers={} if cookie == "-" else {"Cookie": cookie})
        assert response.status_code == 200, response
        cookie = response.headers.get("Set-Cookie", cookie).split(";")[0]
        outcome = {"isServed": True, "body": response.text, "errors": ""}
    except Exception as error:
        outcome = {"isServed": False, "body": "-", "errors": repr(error)}
    print(json.dumps({**outcome, "cookie": cookie, "ms": (time.perf_counter() - start) * 1000}), flush=True)
