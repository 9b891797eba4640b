"""Clears Django's cache among other requests. See cache-mode.test.ts for the protocol."""
import os
import select
import sys

import django
from django.conf import settings

guide = {}
exec(os.environ["SETTINGS"], guide)
settings.configure(CACHES=guide["CACHES"], SESSION_ENGINE=guide["SESSION_ENGINE"], SECRET_KEY="test")
django.setup()

from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

PAGES = [f"page:{number}" for number in range(50)]
sessions = []
old_count = 0
while not select.select([sys.stdin], [], [], 0)[0]:
    assert cache.set_many({page: "old" for page in PAGES}) == []
    session = SessionStore()
    session["user"] = len(sessions)
    session.save()
    sessions.append(session.session_key)
    cache.clear()
    old_count += len(cache.get_many(PAGES))
    if len(sessions) == 1:
        print("clearing", flush=True)
lost = [key for user, key in enumerate(sessions) if SessionStore(key).get("user") != user]
print(f"{len(sessions)} clears, {old_count} old pages, {len(lost)} sessions lost")
