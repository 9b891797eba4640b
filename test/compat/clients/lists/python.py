"""Two Python packages, with several servers: ../lists.ts says what they print."""

import json
import os
import sys
import time

module, addresses, settings = sys.argv[1:]
addresses = addresses.split(",")
settings = json.loads(settings)

if module == "pylibmc":
    import pylibmc

    client = pylibmc.Client(addresses, **settings)
else:
    from pymemcache.client.hash import HashClient

    servers = [(host, int(port)) for host, port in (a.split(":") for a in addresses)]
    client = HashClient(servers, **settings)

n = 0
while True:
    begun = time.time()
    key = f"{os.getpid()}-{n % 100}"
    try:
        is_done = client.set(key, str(n)) and client.get(key) in (str(n), str(n).encode())
    except Exception:
        is_done = False
    print(int(begun * 1000), int((time.time() - begun) * 1000), int(bool(is_done)), flush=True)
    time.sleep(0.01)
    n += 1
