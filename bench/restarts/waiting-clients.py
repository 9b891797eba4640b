"""
`fill COUNT` stores sessions, and `cache MIB` stores pages. `restart CONNECTIONS COMMAND` runs a shell command under
paced clients, and prints JSON. The clients log in if $LOGIN has a name and a password, and use TLS if $TLS names a certificate.
"""
import asyncio
import hashlib
import json
import os
import random
import resource
import ssl
import sys
import time
from pathlib import Path

ACTIVE = 50
PROCESSES = Path("/sys/fs/cgroup/system.slice/raftcached-serve.service/cgroup.procs")
LOGIN = os.environ.get("LOGIN", "").encode()
TLS = ssl.create_default_context(cafile=os.environ["TLS"]) if "TLS" in os.environ else None
waits = []
sizes = []
# The errors after which a client has connected again.
failures = []


def key_of(number):
    """A takeover recognizes PHP's sessions, and keeps them."""
    return b"memc.sess.key." + hashlib.md5(b"%d" % number).hexdigest().encode()


async def connect():
    reader, writer = await asyncio.open_connection("127.0.0.1", 11211, ssl=TLS)
    if LOGIN:
        writer.write(b"set auth 0 0 %d\r\n%s\r\n" % (len(LOGIN), LOGIN))
        await expect(reader, b"STORED\r\n")
    return [reader, writer]


async def expect(reader, reply):
    line = await reader.readline()
    if not line:
        raise ConnectionResetError()
    assert line == reply, line


async def store(link, keys, size=500):
    reader, writer = link
    writer.write(b"".join(b"set %s 0 36000 %d\r\n%s\r\n" % (key, size, b"s" * size) for key in keys))
    for _ in keys:
        await expect(reader, b"STORED\r\n")


async def use(link):
    reader, writer = link
    key = key_of(random.randrange(10_000))
    if random.random() < 0.2:
        return await store(link, [key])
    writer.write(b"mg %s\r\n" % key)
    await expect(reader, b"HD\r\n")


async def use_or_reconnect(link):
    """The wait includes the new connection, with its handshake and its login."""
    try:
        await use(link)
    except (ConnectionError, ssl.SSLError) as error:
        failures.append(error)
        link[:] = await connect()
        await use(link)


async def use_new_connection():
    try:
        link = await connect()
    except (ConnectionError, ssl.SSLError) as error:
        failures.append(error)
        link = await connect()
    await use_or_reconnect(link)
    link[1].close()


async def repeat(request, pause):
    while True:
        await asyncio.sleep(random.uniform(0, 2 * pause))
        began = time.monotonic()
        try:
            await request()
        finally:
            waits.append(time.monotonic() - began)


async def sample_memory():
    """The processes share the pages of their program."""
    while True:
        try:
            pages = [Path(f"/proc/{pid}/statm").read_text().split() for pid in PROCESSES.read_text().split()]
            own = sum(int(each[1]) - int(each[2]) for each in pages)
            sizes.append(resource.getpagesize() * (own + max((int(each[2]) for each in pages), default=0)))
        except OSError:
            pass  # a process has just exited
        await asyncio.sleep(0.05)


async def fill(count):
    link = await connect()
    for first in range(0, count, 1000):
        await store(link, [key_of(number) for number in range(first, first + 1000)])


async def cache(mib):
    link = await connect()
    for batch in range(mib):
        await store(link, [b"page:%d:%d" % (batch, at) for at in range(1024)], 1024)


async def restart(count, command):
    links = [await connect() for _ in range(count)]
    await asyncio.gather(*map(use, links))
    random.shuffle(links)
    requests = [repeat(lambda link=link: use_or_reconnect(link), 0.2) for link in links[:ACTIVE]]
    clients = asyncio.gather(*requests, repeat(use_new_connection, 0.02), sample_memory())
    await asyncio.sleep(2)
    waits.clear()
    process = await asyncio.create_subprocess_shell(command)
    assert await process.wait() == 0
    await asyncio.sleep(2)
    assert not clients.done(), clients.exception()
    clients.cancel()
    await asyncio.gather(clients, return_exceptions=True)
    errors = await asyncio.gather(*map(use, links[ACTIVE:]), return_exceptions=True)
    closed = len(failures) + sum(error is not None for error in errors)
    print(json.dumps({"waitSeconds": max(waits), "closedCount": closed, "beforeBytes": sizes[0], "peakBytes": max(sizes)}))


resource.setrlimit(resource.RLIMIT_NOFILE, (8192, 8192))
asyncio.run({"fill": fill, "cache": cache, "restart": restart}[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:]))
