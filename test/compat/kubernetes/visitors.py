"""visitors.py HOST LOG: shows pages to the users of three sites, and logs each page as a line of JSON.

A page finds the user's session, and then changes it or logs the user out. The page is wrong if the session
is missing or outdated. After a failed page, both values are right. The sites pause while LOG.pause exists.
"""
import json, os, random, subprocess, sys, threading, time
from pymemcache.client.base import Client

host, log_path = sys.argv[1:]
log = open(log_path, 'a', buffering=1)
PREFIX = '_session_id:'
USERS = 15

settings = {
    'session.save_handler': 'memcached',
    'session.save_path': f'{host}:11211',
    'session.use_cookies': 0,
    'session.cache_limiter': '',
    'session.gc_maxlifetime': 86400,
    'memcached.sess_prefix': PREFIX,
    # A failed page leaves its session locked.
    'memcached.sess_lock_expire': 5,
}
engine = subprocess.Popen(
    ['php', *[f'-d{name}={value}' for name, value in settings.items()], os.path.dirname(__file__) + '/page.php'],
    stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)


def connect():
    return Client((host, 11211), connect_timeout=6, timeout=6, default_noreply=False)


def php(user, new):
    print(user, new, file=engine.stdin)
    found = engine.stdout.readline().strip()
    if found.startswith('!'):
        raise OSError(found[1:])
    return found


def python_page(client, user, new):
    found = client.get(PREFIX + user, b'').decode()
    client.set(PREFIX + user, new, 86400) if new else client.delete(PREFIX + user)
    return found


def pymemcache(user, new):
    client = connect()
    try:
        return python_page(client, user, new)
    finally:
        client.close()


def persistent(user, new, client=connect()):
    return python_page(client, user, new)


def browse(page):
    users = {os.urandom(13).hex(): {''} for _ in range(USERS)}
    for number in range(100_000):
        while os.path.exists(log_path + '.pause'):
            time.sleep(0.1)
        user = list(users)[number % USERS]
        new = '' if random.random() < 0.1 else f'user{number}'
        began = time.time()
        try:
            result = 'ok' if page(user, new) in users[user] else 'wrong'
            users[user] = {new}
        except Exception as error:
            result = str(error) or type(error).__name__
            users[user].add(new)
        log.write(json.dumps({'site': page.__name__, 'result': result, 'seconds': time.time() - began}) + '\n')
        time.sleep(0.1)


for page in php, pymemcache, persistent:
    threading.Thread(target=browse, args=[page]).start()
