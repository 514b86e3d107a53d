"""pymemcache against HOST PORT: see ../../memcached_clients.py."""

import os
import ssl
import sys

from pymemcache import Client, serde

tls = None
if "SMOKE_CACERT" in os.environ:
    tls = ssl.create_default_context(cafile=os.environ["SMOKE_CACERT"])
    tls.load_cert_chain(os.environ["SMOKE_CERT"], os.environ["SMOKE_KEY"])
client = Client((sys.argv[1], int(sys.argv[2])), serde=serde.compressed_serde, tls_context=tls)
if "SMOKE_USER" in os.environ:
    client.set("login", f"{os.environ['SMOKE_USER']} {os.environ['SMOKE_PASSWORD']}".encode(), noreply=False)

# Only the flags tell the first three apart. The last one is compressed.
values = [b"7", "7", 7, {"set": {1.5, None}}, "long " * 1000]
items = {f"item:{i}": values[i % len(values)] for i in range(40)}
client.set_many(items, expire=600)  # with noreply, by default
assert client.get_many([*items, "absent"]) == items
assert not client.add("item:0", "other", noreply=False)
client.set("counter", 9)
assert client.incr("counter", 2) == 11 and client.incr("absent", 1) is None
_, token = client.gets("counter")
assert client.touch("item:1", 900, noreply=False) and not client.touch("absent", 900, noreply=False)
assert client.version().startswith(b"1.6.")
assert client.stats()[b"curr_connections"] >= 1 and client.stats("settings")[b"item_size_max"] == 1 << 20

print("stored", flush=True)
input()

assert client.get_many(list(items)) == items
assert client.cas("counter", 20, token) is True and client.cas("counter", 30, token) is False
assert client.decr("counter", 5) == 15 and client.get("counter") == 15
assert client.delete("counter", noreply=False) and client.cas("counter", 1, token) is None
client.flush_all()
assert client.get_many(list(items)) == {}
