"""A load of transactions across shards, for tests that kill, upgrade or back up the cluster meanwhile."""

from cluster import RespError
from harness import Load, Writer, expect
from shards import SLOTS, key_in_slots

RANGES = [range(0, 4096), range(SLOTS // 3 + 1, 2 * SLOTS // 3), range(12288, SLOTS)]  # one in each of three shards
TAGS = ["{%s}" % key_in_slots(slots, "pair") for slots in RANGES]


class PairWriter(Writer):
    """Appends each token to two keys. The lower of their shards coordinates, so two coordinators conflict."""

    def keys(self, token):
        name = super().key(token)
        return [TAGS[self.number % 3] + name, TAGS[(self.number + 1 + self.number // 3) % 3] + name]

    def key(self, token):
        return self.keys(token)[0]

    def write(self, client, token):
        for reply in client.pipeline([("MULTI",), *(("APPEND", key, "%d;" % token) for key in self.keys(token)), ("EXEC",)]):
            if isinstance(reply, RespError):
                raise reply


class Pairs(Load):
    """Each pair of the three slots has a writer in both directions."""

    def __init__(self, cluster):
        super().__init__(cluster, prefix="pairs:")
        self.writers = [PairWriter(self, number) for number in range(6)]

    def check_whole(self, client):
        """Also for a restored copy. Returns the number of transactions in it."""
        count = 0
        for writer in self.writers:
            for token in range(0, max(writer.acked, default=0) + 2 * writer.KEY_TOKENS, writer.KEY_TOKENS):
                one, other = client.call("MGET", *writer.keys(token))
                expect(one == other, "%s: a transaction is torn: %.80r and %.80r", writer.name, (one or b"")[-60:],
                       (other or b"")[-60:])
                count += (one or b"").count(b";")
        return count

    def verify(self, node):
        note = super().verify(node)
        with node.client(timeout=30.0) as client:
            self.check_whole(client)
        return note
