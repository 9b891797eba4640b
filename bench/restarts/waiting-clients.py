"""`fill COUNT` stores sessions. `restart CONNECTIONS` restarts the service under paced clients, and prints JSON."""
import asyncio
import hashlib
import json
import random
import resource
import sys
import time
from pathlib import Path

ACTIVE = 50
PROCESSES = Path("/sys/fs/cgroup/system.slice/raftcached-serve.service/cgroup.procs")
waits = []
sizes = []
# The errors that have ended active clients.
failures = []


def key_of(number):
    return hashlib.md5(b"%d" % number).hexdigest().encode()


def connect():
    return asyncio.open_connection("127.0.0.1", 11211)


async def expect(reader, reply):
    line = await reader.readline()
    if not line:
        raise ConnectionResetError()
    assert line == reply, line


async def store(link, keys):
    reader, writer = link
    writer.write(b"".join(b"set %s 0 36000 500\r\n%s\r\n" % (key, b"s" * 500) for key in keys))
    for _ in keys:
        await expect(reader, b"STORED\r\n")


async def use(link):
    reader, writer = link
    key = key_of(random.randrange(10_000))
    if random.random() < 0.2:
        return await store(link, [key])
    writer.write(b"mg %s\r\n" % key)
    await expect(reader, b"HD\r\n")


async def use_new_connection():
    link = await connect()
    await use(link)
    link[1].close()


async def repeat(request, pause):
    while True:
        await asyncio.sleep(random.uniform(0, 2 * pause))
        began = time.monotonic()
        try:
            await request()
        except ConnectionError as error:
            return failures.append(error)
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


async def restart(count):
    links = [await connect() for _ in range(count)]
    await asyncio.gather(*map(use, links))
    random.shuffle(links)
    requests = [repeat(lambda link=link: use(link), 0.2) for link in links[:ACTIVE]]
    clients = asyncio.gather(*requests, repeat(use_new_connection, 0.02), sample_memory())
    await asyncio.sleep(2)
    waits.clear()
    process = await asyncio.create_subprocess_exec("systemctl", "restart", "memcached")
    assert await process.wait() == 0
    await asyncio.sleep(2)
    assert not clients.done(), clients.exception()
    clients.cancel()
    await asyncio.gather(clients, return_exceptions=True)
    errors = await asyncio.gather(*map(use, links[ACTIVE:]), return_exceptions=True)
    closed = len(failures) + sum(error is not None for error in errors)
    print(json.dumps({"waitSeconds": max(waits), "closedCount": closed, "beforeBytes": sizes[0], "peakBytes": max(sizes)}))


resource.setrlimit(resource.RLIMIT_NOFILE, (8192, 8192))
asyncio.run({"fill": fill, "restart": restart}[sys.argv[1]](int(sys.argv[2])))
