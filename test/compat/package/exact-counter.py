"""Increments a counter in pipelines, and reconnects, until its input ends. Prints its findings as JSON."""
import json
import select
import socket
import sys
import time

KEY = b"memc.sess.key.counter%d" % time.time_ns()
DEPTH = 20
HANG_SECONDS = 45
result = {"errors": [], "closings": []}
acknowledged = 0
# The increments whose connection has closed may or may not count.
unknown = 0


def connect():
    return socket.create_connection(("127.0.0.1", 11211), HANG_SECONDS).makefile("rwb")


def increment(link):
    global acknowledged, unknown
    unanswered = DEPTH
    try:
        link.write(b"incr %s 1\r\n" % KEY * DEPTH)
        link.flush()
        while unanswered:
            reply = link.readline()
            if not reply.endswith(b"\n") or reply.startswith(b"SERVER_ERROR"):
                raise ConnectionError(reply)
            assert acknowledged < int(reply) <= acknowledged + unknown + 1, (reply, acknowledged, unknown)
            acknowledged, unknown, unanswered = int(reply), 0, unanswered - 1
    finally:
        unknown += unanswered


def count(link):
    while not select.select([sys.stdin], [], [], 0.01)[0]:
        try:
            link = link or connect()
            increment(link)
        except ConnectionError as error:
            if link:
                result["closings"].append(f"{time.time():.3f} {error!r}")
            link = None
    increment(link or connect())


first = connect()
first.write(b"set %s 0 0 1\r\n0\r\n" % KEY)
first.flush()
assert first.readline() == b"STORED\r\n"
print("ready", flush=True)
try:
    count(first)
except Exception as error:
    result["errors"].append(f"{time.time():.3f} {error!r}")
print(json.dumps(result))
