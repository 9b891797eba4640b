"""Serves Django sessions. Reads `servers action id value`, and prints the session's value or -."""
import sys
import django
from django.conf import settings

names = sys.argv[1:]
backend = 'django.core.cache.backends.memcached.PyMemcacheCache'
caches = {name: {'BACKEND': backend, 'LOCATION': name.split(',')} for name in names}
settings.configure(SECRET_KEY='x', CACHES={'default': caches[names[0]], **caches})
django.setup()
from django.contrib.sessions.backends.cache import SessionStore

for line in sys.stdin:
    settings.SESSION_CACHE_ALIAS, action, key, value = line.split()
    session = SessionStore(key)
    if action == 'login':
        session._session_cache = {'user': value}
        session._cache.set(session.cache_key, session._session_cache, session.get_expiry_age())
    found = session.get('user', '-')
    if action == 'change' and found != '-':
        session['user'] = value
        session.save()
    if action == 'logout':
        session.flush()
    print(found, flush=True)
