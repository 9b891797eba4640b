"""dead-machine.py OPTIONS: prints whether Django gives up on a reply and on a connection that never come."""
import socket
import sys
import threading

from django.core.cache.backends.memcached import PyMemcacheCache

WAIT_SECONDS = 9

# Nothing accepts. The kernel queues the first connection, and ignores the second because the queue is full.
listener = socket.create_server(("127.0.0.1", 0), backlog=0)
address = f"127.0.0.1:{listener.getsockname()[1]}"


def read():
    cache = PyMemcacheCache(address, {"OPTIONS": eval(f"{{{sys.argv[1]}}}")})
    outcome = ["blocked"]

    def get():
        try:
            cache.get("user")
        except TimeoutError:
            outcome[0] = "gave up"

    thread = threading.Thread(target=get, daemon=True)
    thread.start()
    thread.join(WAIT_SECONDS)
    return outcome[0]


print(f"reply: {read()}, connection: {read()}")
