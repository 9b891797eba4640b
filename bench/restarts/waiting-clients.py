"""Restarts the service under 50 paced clients, and prints the longest wait of each restart, in seconds."""
import asyncio
import random
import sys
import time

KEYS = [b"%032x" % random.getrandbits(128) for _ in range(10_000)]
waits = []


async def store(link, keys):
    reader, writer = link
    writer.write(b"".join(b"set %s 0 3600 500\r\n%s\r\n" % (key, b"s" * 500) for key in keys))
    for _ in keys:
        assert await reader.readline() == b"STORED\r\n"


async def browse():
    reader, writer = link = await asyncio.open_connection("127.0.0.1", 11211)
    while True:
        await asyncio.sleep(random.uniform(0, 0.4))
        key, began = random.choice(KEYS), time.monotonic()
        if random.random() < 0.2:
            await store(link, [key])
        else:
            writer.write(b"mg %s\r\n" % key)
            assert await reader.readline() == b"HD\r\n"
        waits.append(time.monotonic() - began)


async def run(command):
    process = await asyncio.create_subprocess_shell(f"{command} >/dev/null 2>&1")
    assert await process.wait() == 0, command


async def main():
    await store(await asyncio.open_connection("127.0.0.1", 11211), KEYS)
    await run("raftcached takeover --yes")
    clients = asyncio.gather(*(browse() for _ in range(50)))
    await asyncio.sleep(3)
    for _ in range(int(sys.argv[1])):
        waits.clear()
        await run("systemctl restart memcached")
        await asyncio.sleep(2)
        assert not clients.done(), clients.exception()
        print(f"{max(waits):.2f}")
    clients.cancel()
    await asyncio.gather(clients, return_exceptions=True)


asyncio.run(main())
