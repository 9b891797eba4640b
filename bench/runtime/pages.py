"""Usage: pages.py REQUESTS PORT...

Sends the same pages to each server in turn, and prints, as JSON, the number of requests before each page and
the microseconds that the page took at each server. Python has no compiler whose warm-up would be measured too.

A page connects, reads its session and 20 fragments, stores the five that are new, and quits.
"""
import json
import socket
import sys
import time

VALUE = b'x' * 2000


def ask(client, request, end):
    client.sendall(request)
    reply = b''
    while not reply.endswith(end):
        part = client.recv(65536)
        if not part or b'ERROR' in part:
            sys.exit(f'unexpected reply: {reply + part!r}')
        reply += part
    return reply


def page(port, number):
    """Returns the number of requests."""
    keys = [b'card:%d:%d' % (at, number if at % 4 == 0 else 0) for at in range(20)]
    count = 1 + len(keys)
    with socket.socket() as client:
        client.connect(('127.0.0.1', port))
        ask(client, b'get session:1\r\n', b'END\r\n')
        for key in keys:
            if ask(client, b'get %s\r\n' % key, b'END\r\n') == b'END\r\n':
                ask(client, b'set %s 0 600 %d\r\n%s\r\n' % (key, len(VALUE), VALUE), b'STORED\r\n')
                count += 1
        client.sendall(b'quit\r\n')
    return count


total, *ports = map(int, sys.argv[1:])
for port in ports:
    with socket.create_connection(('127.0.0.1', port)) as client:
        ask(client, b'set session:1 0 3600 200\r\n%s\r\n' % VALUE[:200], b'STORED\r\n')
pages, sent = [], 0
while sent < total:
    times = [0] * len(ports)
    for step in range(len(ports)):
        at = (len(pages) + step) % len(ports)
        time.sleep(0.005)
        start = time.perf_counter()
        count = page(ports[at], len(pages))
        times[at] = (time.perf_counter() - start) * 1e6
    pages.append({'sent': sent, 'times': times})
    sent += count
print(json.dumps(pages))
