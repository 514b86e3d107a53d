/* Two nodes agree before they close their links, so no frame is lost. The node of the lower shard proposes it:
 *
 *             proposes               the other agrees
 *    OPEN --------------> PROPOSED -------------------> CLOSED ----------> OPENING ----------> OPEN
 *      |                                                  ^     is needed           is linked
 *      +----------------> AGREED -------------------------+
 *             agrees                 the link goes down
 *
 * In all states but OPEN, frames are held. A refusal leads back to OPEN, and the frames are sent. So does a failure,
 * but then they are dropped, and the modules see the link go down. An OPEN link that is down is dialled again. */
#include "cmd/lockstepd/node/shards/idle_links.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/levels.h"
#include "base/swappable.h"
#include "cmd/lockstepd/node/shards/shards_private.h"
#include "store/recovery.h"

#define TICK_MS 100u
#define IDLE_TIMEOUTS 30u                           /* the idle time before a link closes, in election timeouts */
#define IDLE_MS_MIN 3000u                           /* well above the interval of any module's heartbeats */
#define WAIT_TICKS 30u                              /* the longest wait for a proposal's reply, or for a link to open */
#define OPENING_FAILURES 3u                         /* so many refused connections end the wait sooner */
#define HELD_BYTES_MAX (UINT64_C(64) * 1024 * 1024) /* as on a link, a single frame may exceed it */
#define DUE_CLOSING (DUE_PROPOSAL | DUE_AGREEMENT | DUE_REFUSAL)

struct held_frame {
    struct held_frame *next;
    size_t len;
    uint8_t bytes[];
};

uint64_t idle_links_timeout_ms(const struct shards *shards)
{
    const struct shards *first = shards->first;
    const struct shard *shard = shards_get(first, 0);

    if (shard == NULL || shard->level < LEVEL_IDLE_LINKS || !shards_secondaries_have_level(first, LEVEL_IDLE_LINKS)) {
        return UINT64_MAX;
    }
    const uint64_t ms = (uint64_t)IDLE_TIMEOUTS * replica_election_timeout_ms(group_replica(shards_group(first)));
    return ms > IDLE_MS_MIN ? ms : IDLE_MS_MIN;
}

/* True if views can replace idle links. A view describes one group, so with several groups, each with its own leaders,
 * all links stay open. */
static bool uses_views(const struct shards *shards)
{
    return shards->first->next == NULL && shards_own(shards) != 0 && shards->seen.level >= LEVEL_IDLE_LINKS;
}

bool idle_links_informs_followers(const struct shards *shards)
{
    return shards->seen.leads && uses_views(shards);
}

/* True if this node may close idle links. A shard that awaits its confirmation, or recovers, needs links to all
 * others. */
static bool may_close_any(const struct shards *shards)
{
    return uses_views(shards) && shards_are_on(shards) && !store_is_recovering(group_store(shards_group(shards)));
}

/* True if the link must be open even without use. A leader is linked to the other leaders. In a shard that has none, it
 * is linked to all members, and so hears of the next one at once. */
static bool is_needed(const struct shards *shards, struct shard_peer peer, const struct contact *c)
{
    const struct shard *shard = shards_get(shards, peer.shard);

    return peer.shard == 0 || peer.shard == shards->own || !c->is_vouched_for ||
           (shards->seen.leads && (!shard->is_led || c->leads));
}

bool idle_links_is_open(const struct shards *shards, struct shard_peer peer)
{
    const struct contact *c = directory_contact(shards, peer);

    return c == NULL || c->link.state == LINK_OPEN;
}

bool idle_links_is_closed(const struct shards *shards, struct shard_peer peer)
{
    const struct contact *c = directory_contact(shards, peer);

    return c != NULL && c->link.state == LINK_CLOSED;
}

static bool proposes_to(const struct shards *shards, struct shard_peer peer)
{
    return shards->own < peer.shard;
}

/* The node that has agreed to close the link closes last, and closes only its own connection: by then, the other node
 * may have a new connection with frames in it. */
enum shard_link_wish idle_links_wish(const struct shards *shards, struct shard_peer peer)
{
    if (!idle_links_is_closed(shards, peer)) {
        return SHARD_LINK_OPEN;
    }
    return proposes_to(shards, peer) ? SHARD_LINK_CLOSE_BOTH : SHARD_LINK_CLOSE_OWN;
}

bool shards_link_is_on_demand(const struct shards *shards, const struct shard_node *to)
{
    const struct contact *c = directory_contact(shards, directory_peer(shards, to));

    return c != NULL && c->link.state >= LINK_AGREED;
}

static void use(struct shards *shards, struct contact *c)
{
    c->link.idle_ticks = 0;
    if (c->link.state == LINK_CLOSED && !c->link.is_wanted) {
        c->link.is_wanted = shards->directory->has_due_links = true;
        executor_schedule(group_executor(shards_group(shards)));
    }
}

void idle_links_keep(struct shards *shards, struct shard_peer peer)
{
    struct contact *c = directory_contact(shards, peer);

    if (c != NULL) {
        use(shards, c);
    }
}

/* --- Held frames -------------------------------------------------------------------------------------------------- */

bool idle_links_hold(struct shards *shards, struct contact *c, const struct iovec *chunks, unsigned n)
{
    struct idle_link *link = &c->link;
    const size_t len = shards_frame_bytes(chunks, n);
    const bool fits =
        link->held_bytes == 0 || (link->held_bytes + len <= HELD_BYTES_MAX && refusable_admits(link->held_bytes, len));
    struct held_frame *frame = fits ? swappable_malloc(sizeof *frame + len) : NULL;

    assert(link->state != LINK_OPEN);
    if (frame == NULL) {
        return false;
    }
    *frame = (struct held_frame){.len = len};
    shards_frame_copy(frame->bytes, chunks, n);
    *(link->first != NULL ? &link->last->next : &link->first) = frame;
    link->last = frame;
    link->held_bytes += len;
    use(shards, c);
    return true;
}

void idle_links_reset(struct contact *c)
{
    for (struct held_frame *frame = c->link.first, *next; frame != NULL; frame = next) {
        next = frame->next;
        free(frame);
    }
    c->link = (struct idle_link){.state = LINK_OPEN};
    c->due &= ~(unsigned)DUE_CLOSING;
}

/* Sends the frames that were held for the link. If it refuses one, this node asks again (gossip.c), so that the modules
 * at both ends see a loss. */
static void resume(struct shards *shards, struct shard_peer peer, struct contact *c)
{
    const struct shard_node to = directory_node(shards, peer);
    struct held_frame *frame = c->link.first;

    while (frame != NULL && shards_transmit(shards, &to, &(struct iovec){frame->bytes, frame->len}, 1)) {
        frame = frame->next;
    }
    if (frame != NULL) {
        c->is_heard = false;
        c->due |= DUE_ASK;
    }
    idle_links_reset(c);
}

/* --- Events ------------------------------------------------------------------------------------------------------- */

/* Resets the state of the connection. The contact keeps what the node has reported about itself. */
static void forget_connection(struct contact *c)
{
    c->is_up = c->is_heard = false;
    c->due = c->lag_ticks = 0;
}

static void close_link(struct shards *shards, struct contact *c)
{
    assert(c->link.state == LINK_PROPOSED || c->link.state == LINK_AGREED);
    c->link.state = LINK_CLOSED;
    c->link.is_wanted = c->link.first != NULL;
    forget_connection(c);
    shards->directory->addresses_changed = shards->directory->has_due_links = true;
}

bool idle_links_expects_down(struct shards *shards, struct contact *c)
{
    if (c->link.state == LINK_AGREED) {
        close_link(shards, c);
    } else if (c->link.state == LINK_OPENING) {
        forget_connection(c);
    } else if (c->link.state != LINK_CLOSED) {
        idle_links_reset(c);
    }
    return c->link.state != LINK_OPEN;
}

void idle_links_take_ask(struct shards *shards, struct contact *c)
{
    if (c->link.state == LINK_AGREED) { /* the other node has closed its end, and needs the link again */
        close_link(shards, c);
    } else if (c->link.state == LINK_PROPOSED) { /* its link has broken */
        idle_links_reset(c);
    }
    use(shards, c);
}

void idle_links_take_proposal(struct shards *shards, struct shard_peer peer, struct contact *c)
{
    const bool agrees = c->link.state == LINK_OPEN && c->is_up && c->is_heard && may_close_any(shards) &&
                        !is_needed(shards, peer, c) &&
                        (uint64_t)c->link.idle_ticks * TICK_MS >= idle_links_timeout_ms(shards) / 2;

    c->link.state = agrees ? LINK_AGREED : c->link.state;
    c->due |= agrees ? DUE_AGREEMENT : DUE_REFUSAL;
}

void idle_links_take_reply(struct shards *shards, struct shard_peer peer, struct contact *c, bool agrees)
{
    if (c->link.state == LINK_PROPOSED && agrees) {
        close_link(shards, c);
    } else if (c->link.state == LINK_PROPOSED) {
        resume(shards, peer, c);
    }
}

void idle_links_follow(struct shards *shards, struct shard_peer peer, struct contact *c)
{
    if (c->link.state == LINK_OPENING && c->is_up && c->is_heard) {
        resume(shards, peer, c);
    }
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

/* Waits while address changes are pending, since the transport must have closed a link before it is reopened. */
void idle_links_flush(struct shards *shards)
{
    struct directory *d = shards->directory;

    if (!d->has_due_links || d->addresses_changed) {
        return;
    }
    d->has_due_links = false;
    const bool may_close = may_close_any(shards);
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = &d->list.rows[number].shard;
        for (unsigned i = 0; i < shard->n_members; i++) {
            const struct shard_peer peer = {number, shard->members[i].id};
            struct contact *c = &d->contacts[number][i];
            if (c->link.state == LINK_CLOSED && (c->link.is_wanted || !may_close || is_needed(shards, peer, c))) {
                c->link.state = LINK_OPENING;
                c->link.waited_ticks = 0;
                d->addresses_changed = true;
            }
        }
    }
    directory_update_transport(shards);
}

/* Treats the link as down once the wait has timed out. This node then asks again (gossip.c), so that the other node
 * does not assume that the link was closed for being idle. */
static void tick_waiting(struct shards *shards, struct shard_peer peer, struct contact *c)
{
    const struct shard_node to = directory_node(shards, peer);

    if (++c->link.waited_ticks < WAIT_TICKS &&
        (c->is_up || shard_transport_failures(shards->node, &to) < OPENING_FAILURES)) {
        return;
    }
    node_log(shards->node, LOG_LEVEL_INFO, "link to node %" PRIu64 " of shard %s down", peer.id,
             shards_get(shards, peer.shard)->name);
    idle_links_reset(c);
    c->is_heard = c->leads = false;
    c->due |= DUE_ASK;
    directory_review(shards, peer.shard);
}

void idle_links_tick(struct shards *shards)
{
    struct directory *d = shards->directory;
    const uint64_t timeout_ms = may_close_any(shards) ? idle_links_timeout_ms(shards) : UINT64_MAX;

    d->has_due_links = true;
    for (unsigned number = 0; number < STORE_SHARDS_MAX; number++) {
        const struct shard *shard = &d->list.rows[number].shard;
        for (unsigned i = 0; i < shard->n_members; i++) {
            const struct shard_peer peer = {number, shard->members[i].id};
            struct contact *c = &d->contacts[number][i];
            if (c->link.state == LINK_PROPOSED || c->link.state == LINK_OPENING) {
                tick_waiting(shards, peer, c);
            } else if (c->link.state != LINK_OPEN || timeout_ms == UINT64_MAX || !c->is_up || !c->is_heard ||
                       is_needed(shards, peer, c)) {
                c->link.idle_ticks = 0;
            } else if ((uint64_t)++c->link.idle_ticks * TICK_MS >= timeout_ms && proposes_to(shards, peer)) {
                c->link = (struct idle_link){.state = LINK_PROPOSED};
                c->due |= DUE_PROPOSAL;
                d->has_due = true;
            }
        }
    }
}
