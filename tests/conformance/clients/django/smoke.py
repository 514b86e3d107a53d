"""Django's cache, and sessions in it, against HOST PORT: see ../../memcached_clients.py."""

import datetime
import os
import ssl
import sys

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

options = {}
if "SMOKE_CACERT" in os.environ:
    options["tls_context"] = ssl.create_default_context(cafile=os.environ["SMOKE_CACERT"])
    options["tls_context"].load_cert_chain(os.environ["SMOKE_CERT"], os.environ["SMOKE_KEY"])
settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
                                       "LOCATION": ":".join(sys.argv[1:]), "OPTIONS": options}})

values = [b"7", "7", 7, datetime.date(2000, 1, 2), None]
items = {f"item:{i}": values[i % len(values)] for i in range(40)}
assert cache.set_many(items, timeout=60 * 86400) == []  # above 30 days, Django sends a Unix time
assert cache.get_many([*items, "absent"]) == items
assert cache.add("counter", 9) and not cache.add("counter", 1) and cache.incr("counter", 2) == 11
assert cache.touch("item:1", None) and not cache.touch("absent")
cache.set("expired", 1, timeout=0)  # Django sends -1
assert cache.get("expired") is None
session = SessionStore()
session["cart"] = [1, 2]
session.save()

print("stored", flush=True)
input()

assert cache.get_many(items) == items
assert SessionStore(session.session_key)["cart"] == [1, 2]
assert cache.decr("counter", 1) == 10 and cache.get("counter") == 10
assert cache.delete("counter") and not cache.delete("counter")
cache.clear()
assert cache.get_many(items) == {}
