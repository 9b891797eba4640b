"""The Python package pymemcache, written in Python."""

from pymemcache import MemcacheError
from pymemcache.client.base import Client
from pymemcache.exceptions import (
    MemcacheClientError,
    MemcacheIllegalInputError,
    MemcacheServerError,
)
from pymemcache.serde import pickle_serde

from commands import check_common, check_append_and_cas, check_flush, key, values
from failover import address, failover, raises, until_gone

client = Client(
    address,
    serde=pickle_serde,
    allow_unicode_keys=True,
    default_noreply=False,
    connect_timeout=10,
    timeout=10,
)

values["Schlüssel-世界"] = "a unicode key"
check_common(client)
assert client.get(key("missing"), "default") == "default"
cas = check_append_and_cas(client)
assert client.cas(key("missing"), "x", cas) is None
assert list(client.gets_many([key("a"), key("missing")])) == [key("a")]
assert client.get(key("a")) == "swapped"

assert client.incr(key("missing"), 1) is None
raises(MemcacheClientError, client.incr, key("a"), 1)

assert client.set(key("quiet"), 10, noreply=True) is True
assert client.incr(key("quiet"), 1, noreply=True) is None
assert client.touch(key("quiet"), 0, noreply=True) is True
assert client.get(key("quiet")) == 11
assert client.delete(key("quiet"), noreply=True) is True
assert client.get(key("quiet")) is None

assert client.delete(key("a")) is True
assert client.delete(key("a")) is False

client.set(key("short"), "x", expire=1)
client.set(key("touched"), "x")
assert client.touch(key("touched"), 1) is True
assert client.touch(key("missing"), 1) is False
until_gone(lambda: client.get(key("short")))
until_gone(lambda: client.get(key("touched")))

raises(MemcacheServerError, client.set, key("huge"), values["large"] + bytes(200_000))
assert client.get(key("string")) == values["string"]
raises(MemcacheIllegalInputError, client.get, key("with space"))
raises(MemcacheIllegalInputError, client.get, key("k" * 251))
raises(MemcacheClientError, client.touch, key("string"), "soon")

version = client.version()
stats = client.stats()
assert stats[b"version"] == version
assert stats[b"curr_items"] > 0 and isinstance(stats[b"rusage_user"], float)
assert b"evictions" in client.stats("settings")

failover(
    client.set,
    lambda name: client.incr(name, 1) is not None,
    client.get_many,
    (MemcacheError, OSError),
)

check_flush(client)
client.quit()
print("done")
