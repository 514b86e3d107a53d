#include "cmd/lockstepd/node/shards/seed.h"

#include <assert.h>
#include <stdio.h>

#include "cmd/lockstepd/node/shards/shards_private.h"
#include "store/arg.h"

#define ATTEMPT_TICKS 15u /* longer than an attempt to connect */
#define CANDIDATES (STORE_SHARDS_MAX * REPLICA_SERVERS_MAX)

/* Parses HOST:PORT into `host`, and returns the port, or 0 if the text is malformed. */
static unsigned parse(const char *text, char host[SHARD_HOST_MAX + 1])
{
    static_assert(SHARD_HOST_MAX == 127, "the width in the formats");
    char digits[6];
    uint64_t port;
    const bool is_split =
        sscanf(text, "[%127[^]]]:%5[0-9]", host, digits) == 2 || sscanf(text, "%127[^:]:%5[0-9]", host, digits) == 2;

    return is_split && arg_digits(arg_of(digits), &port) ? (unsigned)port : 0;
}

/* Returns the member at this index, or NULL if there is none. */
static const struct shard_member *member_at(const struct shards *shards, unsigned place)
{
    const struct shard *shard = shards_get(shards, place / REPLICA_SERVERS_MAX);
    const unsigned i = place % REPLICA_SERVERS_MAX;

    return shard != NULL && i < shard->n_members ? &shard->members[i] : NULL;
}

static bool is_up(const struct shards *shards, struct shard_peer peer)
{
    const struct contact *contact = directory_contact(shards, peer);

    return contact != NULL && (contact->is_up || contact->link.state != LINK_OPEN);
}

static bool is_needed(const struct shards *shards, const char *host, unsigned port)
{
    for (unsigned place = 0; place < CANDIDATES; place++) {
        const struct shard_member *m = member_at(shards, place);
        if (m != NULL && ((m->port == port && strcmp(m->host, host) == 0) ||
                          (place < REPLICA_SERVERS_MAX && is_up(shards, (struct shard_peer){0, m->id})))) {
            return false;
        }
    }
    return true;
}

/* Choose the next node to dial at the seed's address. After the last candidate, one attempt diverts nobody, so that a
 * sole candidate is also dialled at its own address. */
static void choose_next(const struct shards *shards, struct seed *seed, unsigned port)
{
    for (unsigned place = seed->next; place < CANDIDATES; place++) {
        const struct shard_member *m = member_at(shards, place);
        if (m == NULL) {
            continue;
        }
        const struct shard_peer peer = {place / REPLICA_SERVERS_MAX, m->id};
        const unsigned peer_port = port + m->peer_port - m->port;
        if (peer.shard != shards->own && !is_up(shards, peer) && peer_port > 0 && peer_port <= UINT16_MAX) {
            seed->peer = peer;
            seed->peer_port = peer_port;
            seed->next = place + 1;
            return;
        }
    }
    seed->next = 0;
}

void seed_tick(struct shards *shards)
{
    struct directory *d = shards->directory;
    struct seed *seed = &d->seed;
    const char *address = node_config(shards->node)->shard_of;
    const bool was_diverted = seed->peer.id != 0;

    if (address == NULL || shards_own(shards) == 0 || is_up(shards, seed->peer) || ++seed->ticks < ATTEMPT_TICKS) {
        return;
    }
    const unsigned port = parse(address, seed->host);
    seed->ticks = 0;
    seed->peer.id = 0;
    if (port != 0 && is_needed(shards, seed->host, port)) {
        choose_next(shards, seed, port);
    }
    d->addresses_changed = d->addresses_changed || was_diverted || seed->peer.id != 0;
}

void seed_divert(const struct seed *seed, struct shard_peer peer, struct shard_address *address)
{
    if (peer.shard == seed->peer.shard && peer.id == seed->peer.id) {
        address->host = seed->host;
        address->peer_port = seed->peer_port;
    }
}

void seed_introduce(struct shards *shards, unsigned number, const struct shard *members)
{
    if (!shards_get(shards, number)->is_led) {
        directory_take_members(shards, number, members);
    }
}
