"""The Python package python-binary-memcached. Failed calls return False or None."""

import bmemcached
from bmemcached.exceptions import MemcachedException

from commands import check_common, check_flush, key, values
from failover import address, failover, raises, until_gone

client = bmemcached.Client(address, socket_timeout=10)
# By default it waits five seconds before retrying a failed server.
client.enable_retry_delay(False)

values["compressed"] = "x" * 2_000_000
check_common(client)

value, cas = client.gets(key("a"))
assert value == "MIDDLE"
assert client.cas(key("a"), "swapped", cas) is True
assert client.cas(key("a"), "too late", cas) is False
assert client.cas(key("missing"), "x", cas) is False
assert client.get(key("a")) == "swapped"
assert client.delete(key("a"), cas=cas) is False

assert client.incr(key("created"), 1, default=7) == 7
assert client.incr(key("created"), 1, default=7) == 8
raises(MemcachedException, client.incr, key("a"), 1)

assert client.delete(key("a")) is True
assert client.get(key("a")) is None

client.set(key("short"), "x", time=1)
until_gone(lambda: client.get(key("short")))

raises(MemcachedException, client.set, key("huge"), values["large"] + bytes(200_000), 0, 0)
assert client.get(key("string")) == values["string"]
raises(MemcachedException, client.get, key("k" * 251))
client.disconnect_all()  # memcached also disconnects after this error.

stats = client.stats()[address]
assert int(stats["curr_items"]) > 0 and stats["version"].count(b".") == 2

failover(
    client.set,
    lambda name: client.incr(name, 1) > 0,
    client.get_multi,
    MemcachedException,
)

check_flush(client)
client.disconnect_all()
print("done")
