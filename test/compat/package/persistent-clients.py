"""Uses persistent connections without retries until its input ends, and prints its counts as JSON."""
import json
import socket
import sys
import threading
import time

import pylibmc

NAME = sys.argv[1]
DEPTH = 200
stopping = threading.Event()
result = {"errors": [], "sessions": 0, "counter": 0}


def write_sessions(binary):
    client = pylibmc.Client(["127.0.0.1"], binary=binary, behaviors={"_poll_timeout": int(sys.argv[2])})
    keys = []
    while not stopping.wait(0.01):
        keys.append(f"memc.sess.key.{NAME}{binary}{len(keys)}")
        assert client.set(keys[-1], "in"), "a set has failed"
        assert client.get(keys[len(keys) // 2]) == "in", "a miss"
    assert len(client.get_multi(keys)) == len(keys), "a write is lost"
    result["sessions"] += len(keys)


def count():
    key = f"memc.sess.key.{NAME}counter".encode()
    link = socket.create_connection(("127.0.0.1", 11211), 60)
    replies = link.makefile("rb")
    window = b"incr %s 1 noreply\r\nincr %s 1\r\n" % (key, key) * DEPTH
    # Each write ends within a request.
    link.sendall(b"set %s 0 0 1 noreply\r\n0\r\n" % key + window + window[:9])
    while not stopping.is_set():
        link.sendall(window[9:] + window[:9])
        for _ in range(DEPTH):
            result["counter"] += 2
            reply = replies.readline()
            assert reply == b"%d\r\n" % result["counter"], (reply, result["counter"])
        time.sleep(0.02)


def run(work, *args):
    try:
        work(*args)
    except Exception as error:
        result["errors"].append(f"{time.time():.3f} {work.__name__}: {error!r}")


jobs = [(write_sessions, False), (write_sessions, True), (count,)]
threads = [threading.Thread(target=run, args=job) for job in jobs]
for thread in threads:
    thread.start()
print("ready", flush=True)
sys.stdin.read()
stopping.set()
for thread in threads:
    thread.join()
print(json.dumps(result))
