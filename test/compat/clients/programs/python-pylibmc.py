"""The Python package pylibmc, based on libmemcached."""

import pylibmc

from commands import check_common, check_append_and_cas, check_flush, key, values
from failover import address, failover, raises, until_gone

client = pylibmc.Client(
    [address],
    binary=False,
    behaviors={
        "cas": True,
        "tcp_nodelay": True,
        # Retry a failed server every second, indefinitely.
        "retry_timeout": 1,
        "remove_failed": 0,
        "connect_timeout": 10_000,
        "send_timeout": 10_000_000,
        "receive_timeout": 10_000_000,
    },
)

check_common(client)
assert client.set(key("compressed"), "x" * 2_000_000, min_compress_len=1000) is True
assert client.get(key("compressed")) == "x" * 2_000_000
cas = check_append_and_cas(client)
raises(pylibmc.NotFound, client.cas, key("missing"), "x", cas)
assert client.get(key("a")) == "swapped"

raises(pylibmc.NotFound, client.incr, key("missing"), 1)
raises(pylibmc.Error, client.incr, key("a"), 1)

assert client.delete(key("a")) is True
assert client.delete(key("a")) is False

client.set(key("short"), "x", time=1)
client.set(key("touched"), "x")
assert client.touch(key("touched"), 1) is True
assert client.touch(key("missing"), 1) is False
until_gone(lambda: client.get(key("short")))
until_gone(lambda: client.get(key("touched")))

raises(pylibmc.TooBig, client.set, key("huge"), values["large"] + bytes(200_000))
assert client.get(key("string")) == values["string"]
raises(ValueError, client.get, key("k" * 251))

[(_, stats)] = client.get_stats()
assert int(stats["curr_items"]) > 0 and stats["version"].count(b".") == 2

client.behaviors["_noreply"] = True
client.set(key("quiet"), 10)
client.incr(key("quiet"))
client.behaviors["_noreply"] = False
assert client.get(key("quiet")) == 11

failover(
    client.set,
    lambda name: client.incr(name) > 0,
    client.get_multi,
    (pylibmc.Error,),
)

check_flush(client)
client.disconnect_all()
print("done")
