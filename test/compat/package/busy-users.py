"""Logs users in and out as fast as a new connection for each request allows, until its input ends.

Then prints, as JSON, how many acknowledged logins and logouts do not hold, and what the requests have met.
"""
import json, select, socket, struct, sys, time

SESSION_COUNT = 200
prefix = b'memc.sess.key.' + sys.argv[1].encode()
inside, outside = set(), set()
failed_count = longest_s = 0


def send(request):
    global failed_count, longest_s
    began = time.monotonic()
    try:
        with socket.create_connection(('127.0.0.1', 11211), 6) as link:
            link.sendall(request)
            reply = link.recv(200)
    except OSError:
        reply = b''
    failed_count += reply == b''
    longest_s = max(longest_s, time.monotonic() - began)
    return reply


def ask(verb, number, rest=b''):
    return send(b'%s %s%026d%s\r\n' % (verb, prefix, number, rest))[:2]


def store_too_much():
    """Crashes a memcached before 1.6.42 while somebody watches its mutations."""
    key, page = b'views/sitemap', b'x' * 1100000
    size = 8 + len(key) + len(page)
    send(struct.pack('>BBHBBHIIQII', 0x80, 1, len(key), 8, 0, 0, size, 0, 0, 0, 300) + key + page)


number = 0
while not select.select([sys.stdin], [], [], 0.002)[0]:
    number += 1
    if ask(b'ms', number, b' 1 T3600\r\nx') == b'HD':
        inside.add(number)
    leaving = number - SESSION_COUNT
    if leaving in inside and number % 2:
        inside.remove(leaving)
        if ask(b'md', leaving) in (b'HD', b'NF'):
            outside.add(leaving)
    if number % 50 == 0:
        store_too_much()
    if number == 2 * SESSION_COUNT:
        print('ready', flush=True)
result = {'failedCount': failed_count, 'longestS': longest_s}
result['lostLogins'] = sum(ask(b'mg', each) != b'HD' for each in inside)
result['undoneLogouts'] = sum(ask(b'mg', each) != b'EN' for each in outside)
print(json.dumps(result))
