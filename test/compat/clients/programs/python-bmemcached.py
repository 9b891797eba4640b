"""The Python package python-binary-memcached. Failed calls return False or None."""

import bmemcached
from bmemcached.exceptions import MemcachedException

from failover import address, failover, prefix, raises, until_gone

client = bmemcached.Client(address, socket_timeout=10)
# By default it waits five seconds before retrying a failed server.
client.enable_retry_delay(False)


def key(name):
    return prefix + name


values = {
    "string": "a value with \r\n in it",
    "unicode": "Grüße, 世界 🌍",
    "int": 42,
    "bool": True,
    "pickled": {"nested": [1, ("two", None)], 3.5: b"bytes"},
    "binary": bytes(range(256)),
    "empty": "",
    "large": bytes(at * 7 % 256 ^ at >> 8 & 255 for at in range(900_000)),
    "compressed": "x" * 2_000_000,
}
for name, value in values.items():
    assert client.set(key(name), value) is True
    assert client.get(key(name)) == value, name
assert client.get(key("missing")) is None
assert client.get_multi([key("string"), key("missing"), key("int")]) == {
    key("string"): values["string"],
    key("int"): 42,
}
assert client.set_multi({key("m1"): "1", key("m2"): "2"}) == []
assert client.delete_multi([key("m1"), key("m2")]) is True
assert client.get_multi([key("m1"), key("m2")]) == {}

assert client.add(key("a"), "middle") is True
assert client.add(key("a"), "x") is False
assert client.replace(key("a"), "MIDDLE") is True
assert client.replace(key("missing"), "x") is False

value, cas = client.gets(key("a"))
assert value == "MIDDLE"
assert client.cas(key("a"), "swapped", cas) is True
assert client.cas(key("a"), "too late", cas) is False
assert client.cas(key("missing"), "x", cas) is False
assert client.get(key("a")) == "swapped"
assert client.delete(key("a"), cas=cas) is False

client.set(key("count"), 10)
assert client.incr(key("count"), 5) == 15
assert client.decr(key("count"), 20) == 0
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

assert client.flush_all() is True
assert client.get(key("string")) is None
client.set(key("string"), "again")
assert client.get(key("string")) == "again"
client.disconnect_all()
print("done")
