"""Where Lockstep's replies may differ from Memcached's, and why. Everything else is compared byte for byte.

Values that cannot be equal (memcached_client.py):
- CAS values are opaque. They must change at the same requests, key by key.
- A remaining lifetime depends on the moment of the request, so it has a tolerance.
- `version` and `stats` describe another program.

Deliberate differences:
- Memcached pads a counter that gets shorter with blanks, unless an unsent reply refers to it. Its protocol calls that an
  optimization on which clients must not rely, and Lockstep never pads. So the blanks are removed from Memcached's replies,
  and the streams neither extend a counter nor ask for its size.
- The empty item that `mg` creates with N is a lease, for an hour at most. Only `mg` with N sees it, and only `mg` with R
  sees the lease that R has won. So each key in LEASED is always read with the same N and R, and `comparable` allows NF.
- The order of meta flags does not matter, so t is always the new lifetime. Memcached executes them from left to right. So
  the streams put N and T first.
- A value that is too large deletes the old item only in an unconditional set, because a write whose condition fails must
  change nothing. So the streams give such values no condition, except in the text protocol, where Memcached agrees.
- A binary key of 251 bytes gets Memcached's error, but the connection stays open: the request's length is known.
- The meta flags h and l return nothing, because no node sees all reads.
- Storing an expired item under a missing key changes nothing, so it gets no new revision as its CAS value.
- A counter has no minus sign, not even "-0".
- The requests in REFUSED would each need a mechanism of their own.

Where Memcached 1.6.18 differs from 1.6.45, Lockstep follows the latter. Releases in between are treated as 1.6.18:
- After a bad storage line, 1.6.18 reads the data block as a command. So it is not sent the block.
- The meta flags N and s of `ms`, C of `mg`, and q with N of `ma` are sent only to later releases.
- Only 1.6.18 accepts blanks before a command, `gat` without a key, and a sign before a delta. These are not sent.
- The releases word some errors differently: see `comparable`.

Bugs of Memcached that the streams avoid:
- 1.6.18 takes a counter of 2^63 or more for negative if it finds a "-" in the memory after the value. So it counts with such
  numbers only right after a `set` whose value ends with a NUL byte.
- `ma` loses T if it has to copy the counter. So after `ma` with T, the streams look only at its reply.
- After an append, `mg` with k forgets to encode a binary key.
"""

import re

from memcached_client import Reply

# A request, and the word that its error must name.
REFUSED = [(b"flush_all 10", b"flush_all"), (b"ms a 1 E5\r\nx", b"E"), (b"md a I", b"I"), (b"md a x", b"x"),
           *((line, line.split()[0]) for line in (b"me a", b"slabs automove 1", b"lru mode flat", b"lru_crawler enable",
                                                  b"watch", b"cache_memlimit 100", b"shutdown"))]

SYNTAX_ERROR = re.compile(rb"ERROR\r\n|CLIENT_ERROR (bad (token in )?command|invalid (numeric|flag|or duplicate)|"
                          rb"duplicate flag|error decoding)")


def comparable(replies, requests, server):
    """The replies to a burst. Few bursts have a request with `any_wording`, so each other error is also compared exactly."""
    if server.is_memcached:  # Later releases send an empty line after the error of a `get`.
        replies = [reply for reply in replies if reply.head != b"\r\n"]
    for reply in replies:
        reply.head = re.sub(rb"^HD(?= Oleased)|^EX(?=.* kpage)", b"NF", reply.head)
    if any(request.any_wording for request in requests):
        replies = [Reply(b"(a syntax error)") if SYNTAX_ERROR.match(reply.head) else reply for reply in replies]
    return replies
