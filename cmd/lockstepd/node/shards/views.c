#include "cmd/lockstepd/node/shards/views.h"

#include <assert.h>

#include "cmd/lockstepd/node/shards/shards_private.h"

/* A view outlasts its source for this long, so that an election does not open all links of a shard. */
#define ORPHAN_TICKS 30u
#define DIGEST_SEED UINT64_C(0xcbf29ce484222325)

static_assert(sizeof(struct wire_view) == 168, "wire format");

static uint64_t digest_add(uint64_t digest, const void *bytes, size_t len)
{
    return XXH3_64bits_withSeed(bytes, len, digest);
}

static uint64_t digest_of_ids(const struct shard *shard)
{
    uint64_t digest = DIGEST_SEED;

    for (unsigned i = 0; i < shard->n_members; i++) {
        digest = digest_add(digest, &shard->members[i].id, sizeof shard->members[i].id);
    }
    return digest;
}

/* Returns a hash of all that gossip reports about a member, except who leads. It is never 0. */
static uint64_t digest_of_member(const struct shards *shards, const struct shard *shard, const struct shard_member *m)
{
    const struct place *place = shards_place(shards, (struct shard_peer){shard->number, m->id});
    const uint32_t ports[] = {m->port, m->peer_port, m->redirect_port};
    uint64_t digest = digest_add(DIGEST_SEED, ports, sizeof ports);

    digest = digest_add(digest, m->host, strlen(m->host) + 1);
    digest = digest_add(digest, m->region, strlen(m->region) + 1);
    return digest_add(digest, place, place != NULL ? sizeof *place : 0) | 1;
}

/* --- Receiving ---------------------------------------------------------------------------------------------------- */

/* True if this node accepts views of shard `number` from `peer`. A leader gets them from that shard's leader, and a
 * follower from its own leader. */
static bool is_source(const struct shards *shards, unsigned number, struct shard_peer peer)
{
    const struct shard *shard = shards_get(shards, peer.shard);

    return peer.shard == (shards->seen.leads ? number : shards->own) && shard != NULL && shard->is_led &&
           shard->leader == peer.id;
}

void views_apply(struct shards *shards, unsigned number)
{
    struct directory *d = shards->directory;
    struct views *views = &d->views[number];
    const struct shard *shard = &d->list.rows[number].shard;
    const struct wire_view *view = &views->received;
    const bool counts = views->source.id != 0 && views->orphan_ticks < ORPHAN_TICKS;
    const bool has_same_ids = counts && view->ids == digest_of_ids(shard);

    views->has_changed = d->has_due = d->has_due_links = true;
    for (unsigned i = 0; i < shard->n_members; i++) {
        const struct shard_member *m = &shard->members[i];
        struct contact *c = &d->contacts[number][i];
        if (counts && c->link.state >= LINK_CLOSED && !c->is_heard) {
            c->leads = view->leader == m->id;
            c->term = view->term;
        }
        c->is_vouched_for = has_same_ids && view->members[i] == digest_of_member(shards, shard, m) &&
                            c->leads == (view->leader == m->id);
    }
}

/* A longer frame is accepted, since later versions may append bytes. */
bool views_receive(struct shards *shards, struct shard_peer from, const uint8_t *frame, size_t len)
{
    struct wire_view view;

    if (len < sizeof view) {
        return false;
    }
    memcpy(&view, frame, sizeof view);
    const struct shard *shard = shards_get(shards, view.shard);
    if (shard != NULL && view.shard != shards->own && memcmp(view.uuid, shard->uuid, sizeof view.uuid) == 0 &&
        is_source(shards, view.shard, from)) {
        struct views *views = &shards->directory->views[view.shard];
        views->received = view;
        views->source = from;
        views->orphan_ticks = 0;
        if (view.level != 0) {
            directory_take_level(shards, view.shard, view.level);
        }
        directory_review(shards, view.shard);
    }
    return true;
}

/* A follower also checks the source against Raft's leader, since Raft notices a hung leader sooner than the link
 * does. */
void views_tick(struct shards *shards)
{
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        struct views *views = &shards->directory->views[number];
        if (views->source.id == 0) {
            continue;
        }
        const bool had_expired = views->orphan_ticks == ORPHAN_TICKS;
        const bool has_source =
            is_source(shards, number, views->source) && (shards->seen.leads || shards->seen.leader == views->source.id);
        views->orphan_ticks = has_source ? 0 : views->orphan_ticks + !had_expired;
        if (had_expired != (views->orphan_ticks == ORPHAN_TICKS)) {
            directory_review(shards, number);
        }
    }
}

/* --- Sending ------------------------------------------------------------------------------------------------------ */

static struct wire_view view_of(const struct shards *shards, const struct shard *shard)
{
    struct wire_view view = {.channel = SHARD_CHANNEL_GOSSIP,
                             .kind = GOSSIP_VIEW,
                             .shard = (uint8_t)shard->number,
                             .level = (uint8_t)shard->level,
                             .term = shard->is_led ? shard->term : 0,
                             .leader = shard->is_led ? shard->leader : 0,
                             .ids = digest_of_ids(shard)};

    memcpy(view.uuid, shard->uuid, sizeof view.uuid);
    for (unsigned i = 0; i < shard->n_members; i++) {
        view.members[i] = shard->members[i].is_linked ? digest_of_member(shards, shard, &shard->members[i]) : 0;
    }
    return view;
}

/* True if `to` gets the view of shard `number`. The first shard is linked to all nodes, so it gets no views, and no
 * view describes it. */
static bool is_for(const struct shards *shards, unsigned number, struct shard_peer to, const struct contact *c)
{
    if (number == 0 || to.shard == 0 || !c->is_up) {
        return false;
    }
    return number == shards->own ? to.shard != number && c->leads : to.shard == shards->own;
}

static bool send_view(struct shards *shards, struct shard_peer to, struct wire_view *view)
{
    const struct shard_node node = directory_node(shards, to);

    return shards_transmit(shards, &node, &(struct iovec){view, sizeof *view}, 1);
}

bool views_send_all(struct shards *shards, struct shard_peer to)
{
    const struct contact *c = directory_contact(shards, to);
    bool are_sent = true;

    assert(c != NULL);
    for (unsigned number = 0; number < STORE_SHARDS_MAX && are_sent && idle_links_informs_followers(shards); number++) {
        const struct shard *shard = shards_get(shards, number);
        if (shard != NULL && is_for(shards, number, to, c)) {
            struct wire_view view = view_of(shards, shard);
            struct views *views = &shards->directory->views[number];
            if (memcmp(&view, &views->sent, sizeof view) != 0) {
                views->sent.channel = SHARD_NO_CHANNEL; /* views_flush must send it, even if it changes back */
            }
            are_sent = send_view(shards, to, &view);
        }
    }
    return are_sent;
}

static void send_changed(struct shards *shards, struct wire_view *view)
{
    struct directory *d = shards->directory;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = &d->list.rows[number].shard;
        for (unsigned i = 0; i < shard->n_members; i++) {
            const struct shard_peer to = {number, shard->members[i].id};
            struct contact *c = &d->contacts[number][i];
            if (is_for(shards, view->shard, to, c) && (c->due != 0 || !send_view(shards, to, view))) {
                c->due |= DUE_VIEWS;
            }
        }
    }
}

void views_flush(struct shards *shards)
{
    if (!idle_links_informs_followers(shards)) {
        return;
    }
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        struct views *views = &shards->directory->views[number];
        const struct shard *shard = views->has_changed ? shards_get(shards, number) : NULL;
        views->has_changed = false;
        if (shard == NULL) {
            continue;
        }
        const struct wire_view view = view_of(shards, shard);
        if (memcmp(&view, &views->sent, sizeof view) != 0) {
            views->sent = view;
            send_changed(shards, &views->sent);
        }
    }
}
