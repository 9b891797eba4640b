"""The checks for which all Python packages have the same interface."""

from failover import prefix

values = {
    "string": "a value with \r\n in it",
    "unicode": "Grüße, 世界 🌍",
    "int": 42,
    "bool": True,
    "pickled": {"nested": [1, ("two", None)], 3.5: b"bytes"},
    "binary": bytes(range(256)),
    "empty": "",
    "large": bytes(at * 7 % 256 ^ at >> 8 & 255 for at in range(900_000)),
}


def key(name):
    return prefix + name


def check_common(client):
    """Leaves "MIDDLE" under the key "a"."""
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

    client.set(key("count"), 10)
    assert client.incr(key("count"), 5) == 15
    assert client.decr(key("count"), 20) == 0


def check_append_and_cas(client):
    """Follows check_common. Leaves "swapped" under the key "a", and returns its outdated CAS unique."""
    assert client.append(key("a"), " end") is True
    assert client.prepend(key("a"), "begin ") is True
    assert client.append(key("missing"), "x") is False
    assert client.get(key("a")) == "begin MIDDLE end"

    value, cas = client.gets(key("a"))
    assert value == "begin MIDDLE end"
    assert client.cas(key("a"), "swapped", cas) is True
    assert client.cas(key("a"), "too late", cas) is False
    return cas


def check_flush(client):
    assert client.flush_all() is True
    assert client.get(key("string")) is None
    client.set(key("string"), "again")
    assert client.get(key("string")) == "again"
