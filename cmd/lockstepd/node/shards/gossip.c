/* Every node reports its own shard on all its open links (idle_links.h). Links keep their order and report their
 * losses, so nothing is sent periodically: only when something changes, and when a link comes up.
 *
 * A node whose link has come up *asks*, and the other node *answers*. A node counts as linked when it has done one or
 * the other, since only then can it reply to frames. If a linked node asks again, its own link has broken, and frames
 * may have been lost. So the modules at both ends see the link go down, whichever direction has failed.
 *
 * The first shard's leader sends a new list at once. Other nodes send theirs only to a node that lags for a second, so
 * that not everybody sends it to everybody. Format: docs/internals/FORMATS.md, section Shards. */
#include "base/levels.h"
#include "cmd/lockstepd/node/shards/shards_private.h"

#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/place.h"

#define LAG_TICKS 10u
#define GUEST_TICKS 50u
#define AFTER_STATE ((unsigned)(DUE_OWNERS | DUE_VIEWS)) /* gossip that has its own frames */

enum state_flags {
    STATE_ASKS = 1u << 0,
    STATE_ANSWERS = 1u << 1,
    STATE_LEADS = 1u << 2,
    STATE_UNCONFIRMED = 1u << 3, /* see confirmation.h; before 0.5.0, any state counts as a confirmation */
    STATE_PROPOSES = 1u << 4,    /* proposes to close the link; the next two flags are the replies */
    STATE_AGREES = 1u << 5,
    STATE_REFUSES = 1u << 6
};

/* A node's state in gossip. The row of the sender's shard follows. */
struct wire_state {
    uint8_t channel, kind, flags;
    uint8_t level; /* the sender's feature level; 0 if it runs version 0.3.0 */
    uint8_t unused[2];
    uint16_t redirect_port;
    uint64_t term, list_version;
};
static_assert(sizeof(struct wire_state) == 24, "wire format");

/* The header of gossip about slot owners. Runs of slots follow. */
struct wire_owners {
    uint8_t channel, kind, unused[6];
    uint64_t since; /* `since` of the first shard's row */
};
static_assert(sizeof(struct wire_owners) == 16, "wire format");

struct wire_run {
    uint16_t first, last;
    uint32_t owner;
    uint64_t epoch;
};
static_assert(sizeof(struct wire_run) == 16, "wire format");

struct wire_place {
    uint8_t channel, kind, unused[2];
    struct place place;
};
static_assert(sizeof(struct wire_place) == 204, "wire format");

#define LIST_HEAD_BYTES 2u /* channel and kind; the text follows */

/* --- Sending ------------------------------------------------------------------------------------------------------ */

/* Frames that are the same for all nodes. Each is built when it is first needed. */
struct outbox {
    struct iovec list, owners;
    struct iovec changes; /* the runs of `owners` that are new; only in gossip_flush */
};

static bool send_list(struct shards *shards, struct outbox *box, const struct shard_node *to)
{
    if (box->list.iov_base == NULL) {
        char *frame = malloc(LIST_HEAD_BYTES + SHARD_LIST_BYTES);
        if (frame == NULL) {
            return false;
        }
        frame[0] = SHARD_CHANNEL_GOSSIP;
        frame[1] = GOSSIP_LIST;
        const size_t len = shard_list_format(&shards->directory->list, frame + LIST_HEAD_BYTES);
        box->list = (struct iovec){frame, LIST_HEAD_BYTES + len};
    }
    return shards_transmit(shards, to, &box->list, 1);
}

static size_t find_runs(const struct shards *shards, struct wire_run runs[KEY_SLOTS])
{
    size_t n = 0;

    for (unsigned slot = 0; slot < KEY_SLOTS; slot = runs[n - 1].last + 1u) {
        uint64_t epoch;
        const unsigned owner = shards_owner(shards, slot, &epoch);
        if (n == 0 || runs[n - 1].owner != owner || runs[n - 1].epoch != epoch) {
            runs[n++] = (struct wire_run){.first = (uint16_t)slot, .owner = owner, .epoch = epoch};
        }
        runs[n - 1].last = (uint16_t)(shards_run_end(shards, slot) - 1);
    }
    return n;
}

/* Builds the runs of slot owners, unless `box` has them. Returns false if memory runs out. */
static bool make_owners(const struct shards *shards, struct outbox *box)
{
    struct wire_run *runs = box->owners.iov_base == NULL ? malloc(KEY_SLOTS * sizeof *runs) : NULL;

    if (runs != NULL) {
        box->owners = (struct iovec){runs, find_runs(shards, runs) * sizeof *runs};
    }
    return box->owners.iov_base != NULL;
}

static bool send_runs(struct shards *shards, const struct shard_node *to, struct iovec runs)
{
    struct wire_owners head = {
        .channel = SHARD_CHANNEL_GOSSIP, .kind = GOSSIP_OWNERS, .since = shards->directory->list.rows[0].since};

    return shards_transmit(shards, to, (struct iovec[]){{&head, sizeof head}, runs}, 2);
}

/* Finds the runs of slots that differ from the announced ones, and records them as announced. Returns false if memory
 * runs out. */
static bool make_changes(struct shards *shards, struct outbox *box)
{
    struct iovec *announced = &shards->directory->announced;
    struct wire_run *changes = make_owners(shards, box) ? malloc(box->owners.iov_len) : NULL;
    struct wire_run *copy = changes != NULL ? malloc(box->owners.iov_len) : NULL;
    const struct wire_run *runs = box->owners.iov_base, *old = announced->iov_base;
    const size_t n_old = announced->iov_len / sizeof *old;
    size_t n = 0;

    if (copy == NULL) {
        free(changes);
        return false;
    }
    for (size_t i = 0, k = 0; i < box->owners.iov_len / sizeof *runs; i++) {
        while (k < n_old && old[k].first < runs[i].first) {
            k++;
        }
        if (k == n_old || memcmp(&old[k], &runs[i], sizeof *runs) != 0) {
            changes[n++] = runs[i];
        }
    }
    box->changes = (struct iovec){changes, n * sizeof *changes};
    free(announced->iov_base);
    *announced = (struct iovec){memcpy(copy, runs, box->owners.iov_len), box->owners.iov_len};
    return true;
}

static bool send_state(struct shards *shards, const struct shard_node *to, unsigned due)
{
    const struct shard_list *list = &shards->directory->list;
    char row[SHARD_ROW_BYTES];
    struct wire_state head = {
        .channel = SHARD_CHANNEL_GOSSIP,
        .kind = GOSSIP_STATE,
        .flags = (uint8_t)(((due & DUE_ASK) != 0 ? STATE_ASKS : 0) | ((due & DUE_ANSWER) != 0 ? STATE_ANSWERS : 0) |
                           ((due & DUE_PROPOSAL) != 0 ? STATE_PROPOSES : 0) |
                           ((due & DUE_AGREEMENT) != 0 ? STATE_AGREES : 0) |
                           ((due & DUE_REFUSAL) != 0 ? STATE_REFUSES : 0) | (shards->seen.leads ? STATE_LEADS : 0) |
                           (confirmation_is_passed_on(shards) ? 0 : STATE_UNCONFIRMED)),
        .redirect_port = (uint16_t)shards_redirect_port(shards),
        .level = (uint8_t)shards->seen.level,
        .term = shards->seen.term,
        .list_version = list->version};
    const struct iovec pieces[] = {{&head, sizeof head}, {row, shard_row_format(&list->rows[shards->own], row)}};

    return shards_transmit(shards, to, pieces, 2);
}

/* Sends this node's place, if it has one. This frame follows each state frame of the first group. */
static bool send_place(struct shards *shards, const struct shard_node *to)
{
    struct wire_place frame = {
        .channel = SHARD_CHANNEL_GOSSIP, .kind = GOSSIP_PLACE, .place = shards->directory->own_place};

    return frame.place.host[0] == '\0' || shards_transmit(shards, to, &(struct iovec){&frame, sizeof frame}, 1);
}

/* Gossip that a full link does not accept stays due, and is tried again at the next tick. */
static void send_due(struct shards *shards, struct outbox *box, struct shard_peer peer, struct contact *c)
{
    const uint64_t version = shards->directory->list.version;
    const struct shard_node to = directory_node(shards, peer);
    const bool is_source = shards->own == 0 && shards->seen.leads;

    /* Nodes of the first shard get the list from their log. */
    if (shards_has_list(shards) && peer.shard != 0 && c->list_version < version &&
        (is_source || c->lag_ticks >= LAG_TICKS) && send_list(shards, box, &to)) {
        c->list_version = version;
    }
    if ((c->due & ~AFTER_STATE) != 0 && send_state(shards, &to, c->due)) {
        c->due = (c->due & AFTER_STATE) | (send_place(shards, &to) ? 0u : DUE_STATE);
    }
    if (box->changes.iov_len > 0 && (c->due != 0 || !send_runs(shards, &to, box->changes))) {
        c->due |= DUE_OWNERS;
    }
    if ((c->due & ~(unsigned)DUE_VIEWS) == DUE_OWNERS &&
        (!shards->seen.leads || (make_owners(shards, box) && send_runs(shards, &to, box->owners)))) {
        c->due &= DUE_VIEWS;
    }
    if (c->due == DUE_VIEWS && views_send_all(shards, peer)) {
        c->due = 0;
    }
}

static void outbox_fini(struct outbox *box)
{
    free(box->list.iov_base);
    free(box->owners.iov_base);
    free(box->changes.iov_base);
}

/* Send due gossip at once, before a module is notified that the node is linked and sends it a frame. */
static void send_due_now(struct shards *shards, struct shard_peer peer, struct contact *c)
{
    struct outbox box = {0};

    if (c->is_up) {
        send_due(shards, &box, peer, c);
    }
    outbox_fini(&box);
    idle_links_follow(shards, peer, c);
}

void gossip_flush(struct shards *shards)
{
    struct directory *d = shards->directory;
    struct outbox box = {0};

    if (!d->has_due || shards->own == SHARD_UNLISTED) {
        return;
    }
    if (d->owners_changed && shards->seen.leads &&
        (idle_links_timeout_ms(shards) == UINT64_MAX || !make_changes(shards, &box))) {
        gossip_announce(shards, DUE_OWNERS);
    }
    d->has_due = d->owners_changed = false;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = &d->list.rows[number].shard;
        for (unsigned i = 0; i < shard->n_members; i++) {
            if (d->contacts[number][i].is_up) {
                send_due(shards, &box, (struct shard_peer){number, shard->members[i].id}, &d->contacts[number][i]);
            }
        }
    }
    outbox_fini(&box);
    views_flush(shards);
}

void gossip_announce(struct shards *shards, unsigned due)
{
    struct directory *d = shards->directory;

    for (unsigned number = 0; number < STORE_SHARDS_MAX && due != 0; number++) {
        for (unsigned i = 0; i < d->list.rows[number].shard.n_members; i++) {
            d->contacts[number][i].due |= due;
        }
        d->has_due = true;
    }
}

/* Keeps this node's place up to date, since CONFIG SET may have changed the zone. */
static void follow_place(struct shards *shards)
{
    const struct shard *own = shards->own != SHARD_UNLISTED ? shards_get(shards, shards->own) : NULL;
    const struct config *config = node_config(shards->node);

    for (unsigned i = 0; own != NULL && i < own->n_members; i++) {
        const struct place place = place_own(config, own->members[i].host);
        if (own->members[i].id == config->id && memcmp(&place, &shards->directory->own_place, sizeof place) != 0) {
            shards->directory->own_place = place;
            gossip_announce(shards, DUE_STATE);
        }
    }
}

void gossip_tick(struct shards *shards)
{
    struct directory *d = shards->directory;

    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        for (unsigned i = 0; i < d->list.rows[number].shard.n_members; i++) {
            struct contact *c = &d->contacts[number][i];
            const bool lags = shards_has_list(shards) && c->is_up && number != 0 && c->list_version < d->list.version;
            c->lag_ticks = lags ? c->lag_ticks + 1 : 0;
            d->has_due = d->has_due || (c->is_up && c->due != 0) || c->lag_ticks >= LAG_TICKS;
        }
    }
    for (unsigned i = 0; i < SHARD_GUESTS_MAX; i++) {
        struct guest *g = &d->guests[i];
        if (g->node.id != 0 && --g->ticks_left == 0) {
            g->node.id = 0;
            d->addresses_changed = true;
        }
    }
    if (shards_has_list(shards)) {
        seed_tick(shards);
        follow_place(shards);
    }
}

/* --- Guests ------------------------------------------------------------------------------------------------------- */

static struct guest *find_guest(struct directory *d, const struct shard_node *node)
{
    for (unsigned i = 0; i < SHARD_GUESTS_MAX; i++) {
        struct guest *g = &d->guests[i];
        if (g->node.id == node->id && (node->id == 0 || memcmp(g->node.uuid, node->uuid, sizeof node->uuid) == 0)) {
            return g;
        }
    }
    return NULL;
}

/* Link to a guest for a limited time. If it has not got the list by then, it connects and asks again. */
static void invite(struct directory *d, const struct shard_node *node, const struct shard *shard)
{
    struct guest *g = find_guest(d, node) == NULL ? find_guest(d, &(struct shard_node){.id = 0}) : NULL;

    for (unsigned i = 0; g != NULL && i < shard->n_members; i++) {
        if (shard->members[i].id == node->id) {
            *g = (struct guest){.node = *node, .member = shard->members[i], .ticks_left = GUEST_TICKS};
            memcpy(g->shard_name, shard->name, sizeof g->shard_name);
            d->addresses_changed = true;
        }
    }
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

void gossip_link_state(struct shards *shards, const struct shard_node *to, bool connected)
{
    const struct shard_peer peer = directory_peer(shards, to);
    struct contact *c = directory_contact(shards, peer);

    if (c == NULL) {
        struct outbox box = {0};
        if (connected && find_guest(shards->directory, to) != NULL) {
            (void)send_list(shards, &box, to);
        }
        outbox_fini(&box);
        return;
    }
    if (connected && c->link.state != LINK_CLOSED) {
        c->is_up = true;
        c->due |= DUE_ASK | AFTER_STATE;
        send_due_now(shards, peer, c);
    } else if (!idle_links_expects_down(shards, c)) {
        *c = (struct contact){.place = c->place};
    }
    directory_review(shards, peer.shard);
}

bool shards_is_legacy(const struct shards *shards, struct shard_peer peer)
{
    const struct contact *c = shards_is_self(shards, peer) ? NULL : directory_contact(shards, peer);

    return c != NULL && !c->has_level;
}

static void take_state(struct shards *shards, struct shard_peer peer, struct contact *c, const struct wire_state *state)
{
    if ((state->flags & STATE_ASKS) != 0) {
        idle_links_take_ask(shards, c);
    }
    if (c->link.state == LINK_CLOSED) { /* this node asks when it has opened the link */
        directory_review(shards, peer.shard);
        return;
    }
    if ((state->flags & STATE_ASKS) != 0) {
        c->is_heard = false;
        directory_review(shards, peer.shard);
        c->due |= DUE_ANSWER | AFTER_STATE;
    }
    if (c->leads != ((state->flags & STATE_LEADS) != 0) || (c->leads && c->term != state->term)) {
        c->due |= DUE_VIEWS; /* the node's role decides whose views it accepts */
    }
    c->is_heard = c->is_heard || (state->flags & (STATE_ASKS | STATE_ANSWERS)) != 0;
    c->leads = (state->flags & STATE_LEADS) != 0;
    c->term = state->term;
    c->has_level = state->level != 0;
    if ((state->flags & STATE_UNCONFIRMED) == 0 && shards->own != 0) { /* states go only to listed shards */
        confirmation_give(shards);
    }
    if (c->leads || state->level == 0) { /* a follower may still replay its log */
        directory_take_level(shards, peer.shard, state->level != 0 ? state->level : LEVEL_SHARDS);
    }
    c->redirect_port = state->redirect_port;
    if (state->list_version > c->list_version || (state->flags & STATE_ASKS) != 0) {
        c->list_version = state->list_version;
    }
    if ((state->flags & (STATE_AGREES | STATE_REFUSES)) != 0) {
        idle_links_take_reply(shards, peer, c, (state->flags & STATE_AGREES) != 0);
    } else if ((state->flags & STATE_PROPOSES) != 0) {
        idle_links_take_proposal(shards, peer, c);
    }
    send_due_now(shards, peer, c);
    directory_review(shards, peer.shard);
}

static bool receive_state(struct shards *shards, const struct shard_node *from, const uint8_t *frame, size_t len)
{
    struct directory *d = shards->directory;
    struct wire_state state;
    struct shard_row row;

    if (len <= sizeof state ||
        !shard_row_parse(&row, (struct iovec){(void *)(uintptr_t)(frame + sizeof state), len - sizeof state}) ||
        memcmp(row.shard.uuid, from->uuid, sizeof from->uuid) != 0) {
        return false;
    }
    memcpy(&state, frame, sizeof state);
    if (shards_has_list(shards) && state.list_version > 0 && shard_uuid_is_further(from->uuid)) {
        rollback_note_list(shards);
    }
    if (d == NULL) {
        return true;
    }
    const struct shard_peer peer = directory_peer(shards, from);
    if (shards_has_list(shards) && peer.shard == SHARD_UNLISTED && state.list_version < d->list.version) {
        invite(d, from, &row.shard);
    }
    if (peer.shard == SHARD_UNLISTED || shards->own == SHARD_UNLISTED || shards_is_self(shards, peer)) {
        return true;
    }
    if (shards_has_list(shards) && (state.flags & STATE_LEADS) != 0 && peer.shard != shards->own &&
        state.term >= d->list.rows[peer.shard].shard.term) {
        directory_take_members(shards, peer.shard, &row.shard);
    } else if (shards_has_list(shards) && peer.shard != shards->own) {
        directory_take_addresses(shards, peer.shard, &row.shard);
    }
    struct contact *c = directory_contact(shards, peer);
    if (c != NULL) {
        take_state(shards, peer, c, &state);
    }
    return true;
}

static bool receive_list(struct shards *shards, const uint8_t *frame, size_t len)
{
    struct shard_list *list = calloc(1, sizeof *list);
    const struct iovec text = {(void *)(uintptr_t)(frame + LIST_HEAD_BYTES), len - LIST_HEAD_BYTES};
    const bool ok = list != NULL && shard_list_parse(list, text); /* else a new link resends it */

    if (ok && shards_has_list(shards) && shards_is_further(shards)) {
        directory_take_list(shards, list);
    } else if (ok && shards_has_list(shards)) {
        rollback_note_successor(shards, list);
    }
    free(list);
    return ok;
}

static bool receive_owners(struct shards *shards, const struct shard_node *from, const uint8_t *frame, size_t len)
{
    struct wire_owners head;
    struct wire_run run;
    unsigned next = 0;

    if (len < sizeof head || (len - sizeof head) % sizeof run != 0) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    const bool counts = shards->own != SHARD_UNLISTED && head.since == shards->directory->list.rows[0].since &&
                        shard_list_find(&shards->directory->list, from->uuid) != SHARD_UNLISTED;
    for (size_t at = sizeof head; at < len; at += sizeof run) {
        memcpy(&run, frame + at, sizeof run);
        if (run.first < next || run.last < run.first || run.last >= KEY_SLOTS || run.owner >= STORE_SHARDS_MAX) {
            return false;
        }
        next = run.last + 1u;
        for (unsigned slot = run.first, end; counts && slot < next; slot = end) {
            end = shards_run_end(shards, slot);
            end = end < next ? end : next;
            directory_learn(shards, slot, end, run.owner, run.epoch);
            if (run.owner != shards->own) {
                rollback_note_owner(shards, slot, end, run.epoch);
            }
        }
    }
    return true;
}

/* Handles a frame with a node's place. Later versions may append bytes to it. */
static bool receive_place(struct shards *shards, const struct shard_node *from, const uint8_t *frame, size_t len)
{
    struct wire_place said;

    if (len < sizeof said) {
        return false;
    }
    memcpy(&said, frame, sizeof said);
    if (!place_is_terminated(&said.place)) {
        return false;
    }
    const struct shard_peer peer = directory_peer(shards, from);
    struct contact *c = directory_contact(shards, peer);
    if (c != NULL) {
        c->place = said.place;
        directory_review(shards, peer.shard);
    }
    return true;
}

const struct place *shards_place(const struct shards *shards, struct shard_peer peer)
{
    const struct contact *c = directory_contact(shards->first, peer);

    if (c == NULL) {
        return NULL;
    }
    const struct place *place = shards_is_self(shards->first, peer) ? &shards->first->directory->own_place : &c->place;
    return place->host[0] != '\0' ? place : NULL;
}

bool gossip_receive(struct shards *shards, const struct shard_node *from, const uint8_t *frame, size_t len)
{
    switch (len < LIST_HEAD_BYTES ? 0 : frame[1]) {
    case 0:
        return false;
    case GOSSIP_STATE:
        return receive_state(shards, from, frame, len);
    case GOSSIP_LIST:
        return receive_list(shards, frame, len);
    case GOSSIP_OWNERS:
        return receive_owners(shards, from, frame, len);
    case GOSSIP_PLACE:
        return receive_place(shards, from, frame, len);
    case GOSSIP_VIEW:
        return views_receive(shards, directory_peer(shards, from), frame, len);
    default:
        return true; /* a kind of frame from a newer version */
    }
}
