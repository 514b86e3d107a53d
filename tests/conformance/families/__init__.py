"""Commands on collections for command_stream.py: one module for each type. A module has

KEYS            names that mostly hold this type
table(stream)   rows of (weight, command, function that gives its arguments)
equal(name, args, redis, lockstep)
                True if these two replies, which differ, mean the same: random picks, or elements without an order.
                A reply is a pair of its type and value, as in resp_client.py
SCAN            the command that walks through a key, or None
UNORDERED       commands whose replies have no order, or are random: scripts leave them out

`reference.since(redis=(8, 2), valkey=(9, 0))` says whether the other server has something: `table` and `equal` may ask.
"""
from . import bitmaps, conditions, hash_fields, hashes, hyperloglogs, lists, places, sets, sorted_sets, sorts, streams, \
    subsequences

FAMILIES = [bitmaps, hashes, hyperloglogs, lists, places, sets, sorted_sets, sorts, streams, subsequences]
# What redis-server 7.0 does not have, and Valkey 9.1 or Redis 8.8 has.
NEWER = [conditions, hash_fields]


def pairs_sorted(reply):
    """A reply of pairs in a flat array or a map, in some order."""
    items = reply[1] or []
    if reply[0] == "%":
        return sorted(items)
    return sorted(zip(items[::2], items[1::2]))


def same_elements(redis, lockstep, pairs=False):
    if redis[0] != lockstep[0] or redis[0] not in "*~%" or redis[1] is None or lockstep[1] is None or \
            len(redis[1]) != len(lockstep[1]):
        return False
    if pairs:
        return pairs_sorted(redis) == pairs_sorted(lockstep)
    return sorted(redis[1]) == sorted(lockstep[1])


def same_length(redis, lockstep):
    return redis[0] == lockstep[0] == "*" and len(redis[1] or []) == len(lockstep[1] or [])


def same_scan(redis, lockstep, pairs=False):
    """A whole scan in one step."""
    return redis[0] == lockstep[0] == "*" and len(redis[1]) == len(lockstep[1]) == 2 and \
        redis[1][0] == lockstep[1][0] and same_elements(redis[1][1], lockstep[1][1], pairs)
