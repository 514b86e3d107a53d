#include "cmd/lockstepd/node/shards/shards_private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/swappable.h"
#include "cmd/lockstepd/node/groups/routing.h"
#include "cmd/lockstepd/node/merge/merge_groups.h"
#include "consensus/members/region.h"
#include "cmd/lockstepd/node/shards/host_leaders.h"
#include "store/recovery.h"

/* The limit of queued frames to this node itself. As on a link, a single frame may exceed it. */
#define LOOPBACK_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

#define CHUNKS_MAX 8u /* a frame of fewer pieces needs no allocation */

/* The header of each frame of a group other than the first. */
struct wire_group {
    uint8_t channel, unused[7];
    char name[CONFIG_REGION_MAX]; /* padded with NULs */
};
static_assert(sizeof(struct wire_group) == 24, "wire format");

struct loopback_frame {
    struct list link;
    size_t len;
    _Alignas(8) uint8_t bytes[];
};

/* Calls a callback that takes only the context, in all modules that have it. */
#define EACH_MODULE(shards, callback)                                                                                  \
    for (struct shards_module *m = (shards)->modules; m != NULL; m = m->next) {                                        \
        if (m->callback != NULL) {                                                                                     \
            m->callback(m->ctx);                                                                                       \
        }                                                                                                              \
    }

static struct shards *new_for_group(struct node *node)
{
    struct shards *shards = calloc(1, sizeof *shards);

    if (shards == NULL) {
        return NULL;
    }
    shards->node = node;
    shards->first = shards;
    shards->own = SHARD_UNLISTED;
    shards->has_changed = true; /* the modules learn whether this node begins outside */
    list_init(&shards->loopback);
    shards->calls = shard_calls_attach(shards);
    if (shards->calls == NULL) {
        shards_free(shards);
        return NULL;
    }
    list_check_init(shards);
    return shards;
}

struct shards *shards_new(struct node *node)
{
    struct shards *shards = new_for_group(node);

    if (shards != NULL) {
        early_snapshot_attach(&shards->early_snapshot, shards);
    }
    return shards;
}

bool shards_add_group(struct shards *shards, struct group *group)
{
    struct shards *added = new_for_group(shards->node), *last = shards;

    if (added == NULL) {
        return false;
    }
    while (last->next != NULL) {
        last = last->next;
    }
    added->group = group;
    added->first = shards;
    last->next = added;
    return true;
}

struct shards *shards_next(const struct shards *shards)
{
    return shards->next;
}

struct shards *shards_of(const struct shards *shards, const struct group *group)
{
    struct shards *at = shards->first->next;

    while (at != NULL && at->group != group) {
        at = at->next;
    }
    return at != NULL ? at : shards->first;
}

struct group *shards_group(const struct shards *shards)
{
    return shards->group != NULL ? shards->group : node_first_group(shards->node);
}

struct node *shards_node(const struct shards *shards)
{
    return shards->node;
}

const uint8_t *shards_uuid(const struct shards *shards)
{
    assert(shards->first != NULL);
    return shards->first->has_lost_uuid ? shards->first->lost_uuid : group_uuid(shards_group(shards->first));
}

bool shards_is_further(const struct shards *shards)
{
    return shard_uuid_is_further(shards_uuid(shards));
}

void shards_attach(struct shards *shards, struct shards_module *module)
{
    assert(module->channel < SHARD_CHANNELS);
    module->next = shards->modules;
    shards->modules = module;
}

void *shards_find(const struct shards *shards, void (*tick)(void *ctx))
{
    const struct shards_module *module = shards->modules;

    while (module->tick != tick) {
        module = module->next;
    }
    return module->ctx;
}

void shards_attach_all(struct shards *shards, struct shards_module modules[CONFIG_GROUPS_MAX])
{
    struct shards_module *module = modules;

    shards_attach(shards, module);
    for (struct shards *at = shards->next; at != NULL; at = at->next) {
        *++module = (struct shards_module){.ctx = modules->ctx, .changed = modules->changed};
        shards_attach(at, module);
    }
}

/* --- This node's shard -------------------------------------------------------------------------------------------- */

bool shards_is_outside(const struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));

    if (rollback_is_proven(shards)) {
        return true;
    }
    if (shards->own != SHARD_UNLISTED) {
        return shards->own != 0 &&
               (!store_is_sharded(store) || store_shard(store) != shards->own || confirmation_is_awaited(shards));
    }
    return shards_is_further(shards);
}

/* A node that has seen its shard in the list needs no leader to know of the removal. After `region recover`, the list
 * has the shard under a former uuid, which only the other groups record. */
bool shards_is_surely_outside(const struct shards *shards)
{
    struct group *group = shards_group(shards);

    if (!shards_is_outside(shards) || replica_lacks_dataset(group_replica(group))) {
        return false;
    }
    if (!store_is_sharded(group_store(group))) {
        return group_is_current(group);
    }
    if (confirmation_is_awaited(shards)) {
        return false;
    }
    return shards->standing != STANDING_UNSHARDED ||
           (!directory_is_stale(shards) &&
            node_count_groups(shards->node, group_is_current) == node_groups(shards->node));
}

bool shards_are_on(const struct shards *shards)
{
    return store_is_sharded(group_store(shards_group(shards))) && !shards_is_outside(shards);
}

bool shards_are_known_to_exist(const struct shards *shards)
{
    const struct store *store = group_store(shards_group(shards));

    return shards_is_further(shards) || store_is_sharded(store) ||
           (shards->rollback.has_list && shard_list_stored_version(store) == 0);
}

/* True if a member of the shard may be in the merge group's region. That includes members whose region is unknown. */
static bool may_have_region(const struct shard *shard, const char *merge_group)
{
    bool may = false;

    for (const struct shard_member *m = shard->members; m < shard->members + shard->n_members; m++) {
        may = may || m->region[0] == '\0' || region_has_merge_group(m->region, merge_group);
    }
    return may;
}

bool shards_refuse_keys(const struct shards *shards)
{
    const struct group *merging = shards_are_on(shards) ? merge_group_own(shards->node) : NULL;
    const struct shards *own = merging != NULL ? shards_of(shards, merging) : NULL;
    bool refuses = routing_lacks_group(shards->node);

    for (unsigned slot = 0; own != NULL && shards_are_on(own) && slot < KEY_SLOTS && !refuses;
         slot = shards_run_end(own, slot)) {
        const struct shard *owner = shards_get(shards, shards_owner(own, slot, NULL));
        refuses = owner != NULL && !may_have_region(owner, group_name(shards_group(own)));
    }
    return refuses;
}

bool shards_are_behind(const struct shards *shards)
{
    return shard_list_stored_version(group_store(shards_group(shards))) != 0 &&
           (shards->has_changed || directory_is_stale(shards));
}

unsigned shards_own(const struct shards *shards)
{
    return shards->own != SHARD_UNLISTED ? shards->own : 0;
}

uint32_t *shards_load(struct shards *shards)
{
    return shards_are_on(shards) && directory_open(shards) ? shards->directory->load : NULL;
}

void shards_set_redirect_port(struct shards *shards, unsigned port)
{
    const bool is_new = port != shards_redirect_port(shards);

    shards->redirect_port = port;
    if (is_new && shards->directory != NULL) {
        gossip_announce(shards, DUE_STATE); /* this node's own row follows with the next tick */
    }
}

static enum shard_standing standing_of(const struct shards *shards)
{
    if (!store_is_sharded(group_store(shards_group(shards)))) {
        return STANDING_UNSHARDED;
    }
    if (shards_is_outside(shards)) {
        return shards_is_surely_outside(shards) ? STANDING_REMOVED : shards->standing;
    }
    return shards->own != SHARD_UNLISTED ? STANDING_INSIDE : shards->standing;
}

static void log_standing(struct shards *shards)
{
    const enum shard_standing standing = standing_of(shards);

    if (!shards_has_list(shards) || standing == shards->standing || shards->rollback.is_proven ||
        store_is_recovering(group_store(shards_group(shards))) ||
        replica_lacks_dataset(group_replica(shards_group(shards)))) {
        return;
    }
    shards->standing = standing;
    if (standing == STANDING_INSIDE) {
        node_log(shards->node, LOG_LEVEL_INFO, "this node belongs to shard %u, %s", shards->own,
                 shards_get(shards, shards->own)->name);
    } else if (standing == STANDING_REMOVED) {
        node_log(shards->node, LOG_LEVEL_WARNING,
                 "this shard was removed from the cluster, and serves no clients: stop its nodes");
    } else if (!shards_is_outside(shards)) {
        node_log(shards->node, LOG_LEVEL_INFO, "the cluster has one shard again");
    }
}

/* --- Frames ------------------------------------------------------------------------------------------------------- */

static struct wire_group wire_group_of(const struct shards *shards)
{
    struct wire_group head = {.channel = SHARD_CHANNEL_GROUP};
    const char *name = group_name(shards_group(shards));

    memcpy(head.name, name, strnlen(name, sizeof head.name));
    return head;
}

bool shards_transmit(struct shards *shards, const struct shard_node *to, const struct iovec *pieces, unsigned n)
{
    if (shards_has_list(shards)) {
        return shard_transport_send(shards->node, to, pieces, n);
    }
    struct wire_group head = wire_group_of(shards);
    struct iovec few[CHUNKS_MAX], *all = n < CHUNKS_MAX ? few : malloc((n + 1) * sizeof *all);
    if (all == NULL) {
        return false;
    }
    all[0] = (struct iovec){&head, sizeof head};
    memcpy(all + 1, pieces, n * sizeof *pieces);
    const bool is_sent = shard_transport_send(shards->node, to, all, n + 1);
    if (all != few) {
        free(all);
    }
    return is_sent;
}

size_t shards_frame_bytes(const struct iovec *chunks, unsigned n)
{
    size_t len = 0;

    for (unsigned i = 0; i < n; i++) {
        len += chunks[i].iov_len;
    }
    return len;
}

void shards_frame_copy(uint8_t *to, const struct iovec *chunks, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (chunks[i].iov_len > 0) {
            memcpy(to, chunks[i].iov_base, chunks[i].iov_len);
            to += chunks[i].iov_len;
        }
    }
}

static bool send_to_self(struct shards *shards, const struct iovec *pieces, unsigned n)
{
    const size_t len = shards_frame_bytes(pieces, n);

    assert(len > 0);
    const bool fits = shards->loopback_bytes == 0 || shards->loopback_bytes + len <= LOOPBACK_BYTES_MAX;
    struct loopback_frame *frame = fits ? swappable_malloc(sizeof *frame + len) : NULL;
    if (frame == NULL) {
        return false;
    }
    frame->len = len;
    shards_frame_copy(frame->bytes, pieces, n);
    list_push(&shards->loopback, &frame->link);
    shards->loopback_bytes += len;
    executor_schedule(group_executor(shards_group(shards)));
    return true;
}

static bool is_connected(const struct contact *contact)
{
    return contact != NULL && contact->is_up && contact->is_heard;
}

bool shards_send(struct shards *shards, struct shard_peer to, const struct iovec *pieces, unsigned n)
{
    if (shards->is_stopped) {
        return false;
    }
    if (shards_is_self(shards, to)) {
        return send_to_self(shards, pieces, n);
    }
    struct contact *contact = directory_contact(shards, to);
    if (contact != NULL && contact->link.state != LINK_OPEN) {
        return idle_links_hold(shards, contact, pieces, n);
    }
    if (!is_connected(contact)) {
        return false;
    }
    contact->link.idle_ticks = 0;
    const struct shard_node node = directory_node(shards, to);
    return shards_transmit(shards, &node, pieces, n);
}

uint64_t shards_link_bytes(const struct shards *shards, struct shard_peer to)
{
    if (shards_is_self(shards, to)) {
        return shards->loopback_bytes;
    }
    const struct contact *contact = shards->is_stopped ? NULL : directory_contact(shards, to);
    if (contact != NULL && contact->link.state != LINK_OPEN) {
        return contact->link.held_bytes;
    }
    if (!is_connected(contact)) {
        return 0;
    }
    const struct shard_node node = directory_node(shards, to);
    return shard_transport_bytes(shards->node, &node);
}

/* Passes a frame to the module for its channel. A channel without a module belongs to a newer version. */
static bool deliver(struct shards *shards, struct shard_peer from, const uint8_t *frame, size_t len)
{
    for (struct shards_module *m = shards->modules; m != NULL; m = m->next) {
        if (m->channel == frame[0] && m->frame != NULL) {
            return m->frame(m->ctx, from, frame, len);
        }
    }
    return true;
}

/* Frames that are sent during this delivery wait for the next loop iteration. */
static void deliver_loopback(struct shards *shards)
{
    const struct shard_peer self = {shards_own(shards), node_config(shards->node)->id};
    struct list frames;

    list_take(&frames, &shards->loopback);
    for (struct list *l = frames.next, *next; l != &frames; l = next) {
        struct loopback_frame *frame = LIST_OWNER(l, struct loopback_frame, link);
        next = l->next;
        shards->loopback_bytes -= frame->len;
        (void)deliver(shards, self, frame->bytes, frame->len);
        free(frame);
    }
}

static bool receive(struct shards *shards, const struct shard_node *from, const uint8_t *bytes, size_t len)
{
    if (len == 0 || bytes[0] == SHARD_NO_CHANNEL) {
        return false;
    }
    if (shards->is_stopped) {
        return true;
    }
    if (bytes[0] == SHARD_CHANNEL_GOSSIP) {
        return gossip_receive(shards, from, bytes, len);
    }
    if (shards->own == SHARD_UNLISTED) {
        return true;
    }
    /* Drop frames from a node that is not linked. The sender will see its link go down (gossip.c). */
    const struct shard_peer peer = directory_peer(shards, from);
    struct contact *contact = directory_contact(shards, peer);
    if (!is_connected(contact)) {
        return true;
    }
    contact->link.idle_ticks = 0;
    return deliver(shards, peer, bytes, len);
}

/* Frames for a group that this node does not have are dropped. */
bool shards_receive(struct shards *shards, const struct shard_node *from, const void *frame, size_t len)
{
    const uint8_t *bytes = frame;

    if (len == 0 || bytes[0] != SHARD_CHANNEL_GROUP) {
        return receive(shards, from, bytes, len);
    }
    for (struct shards *at = shards->next; at != NULL && len >= sizeof(struct wire_group); at = at->next) {
        const struct wire_group head = wire_group_of(at);
        if (memcmp(bytes + offsetof(struct wire_group, name), head.name, sizeof head.name) == 0) {
            return receive(at, from, bytes + sizeof head, len - sizeof head);
        }
    }
    return len >= sizeof(struct wire_group);
}

void shards_link_state(struct shards *shards, const struct shard_node *to, bool connected)
{
    for (struct shards *at = shards; at != NULL; at = at->next) {
        if (!at->is_stopped && at->directory != NULL) {
            gossip_link_state(at, to, connected);
        }
    }
}

void shards_notify_linked(struct shards *shards, struct shard_peer peer, bool connected)
{
    for (struct shards_module *m = shards->modules; m != NULL; m = m->next) {
        if (m->linked != NULL) {
            m->linked(m->ctx, peer, connected);
        }
    }
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

static void end_iteration(struct shards *shards)
{
    if (directory_is_stale(shards)) {
        directory_follow(shards);
    }
    if (shards->directory != NULL) {
        confirmation_follow(shards);
        directory_update_transport(shards);
        idle_links_flush(shards);
        gossip_flush(shards);
    }
    if (shards->has_changed) {
        shards->has_changed = false;
        log_standing(shards);
        EACH_MODULE(shards, changed)
    }
    if (!list_empty(&shards->loopback)) {
        deliver_loopback(shards);
    }
    if (shards->own != SHARD_UNLISTED || shards_are_on(shards)) {
        EACH_MODULE(shards, iteration_end)
    }
    EACH_MODULE(shards, any_iteration_end)
    if (shards->log.is_due) {
        directory_log_write(shards);
    }
}

void shards_iteration_end(struct shards *shards)
{
    for (struct shards *at = shards; at != NULL && !at->is_stopped; at = at->next) {
        end_iteration(at);
    }
}

void shards_check(struct shards *shards)
{
    for (struct shards *at = shards; at != NULL && !at->is_stopped; at = at->next) {
        if (at->directory != NULL && (at->has_changed || directory_is_stale(at))) {
            executor_schedule(group_executor(shards_group(at)));
        }
    }
}

void shards_tick(struct shards *shards)
{
    confirmation_tick(shards);
    for (struct shards *at = shards; at != NULL && !at->is_stopped; at = at->next) {
        if (at->directory != NULL) {
            directory_follow(at); /* the members may have changed */
            gossip_tick(at);
            views_tick(at);
            idle_links_tick(at);
            directory_log_tick(at);
            host_leaders_tick(at);
        }
        rollback_tick(at);
        log_standing(at); /* the copy may have become current */
        EACH_MODULE(at, tick)
    }
}

bool shards_are_busy(const struct shards *shards)
{
    for (const struct shards *at = shards; at != NULL; at = at->next) {
        for (struct shards_module *m = at->modules; m != NULL; m = m->next) {
            if (m->is_busy != NULL && m->is_busy(m->ctx)) {
                return true;
            }
        }
    }
    return false;
}

/* Stop the calls of all groups before any module, since a module may have calls in any group. */
void shards_stop(struct shards *shards)
{
    for (struct shards *at = shards; at != NULL && !at->is_stopped; at = at->next) {
        shard_calls_stop(at->calls);
    }
    for (struct shards *at = shards; at != NULL && !at->is_stopped; at = at->next) {
        EACH_MODULE(at, stop)
        at->is_stopped = true;
    }
}

static void free_one(struct shards *shards)
{
    for (struct shards_module *m = shards->modules, *next; m != NULL; m = next) {
        next = m->next;
        if (m->free != NULL) {
            m->free(m->ctx);
        }
    }
    for (struct list *l = shards->loopback.next, *next; l != &shards->loopback; l = next) {
        next = l->next;
        free(LIST_OWNER(l, struct loopback_frame, link));
    }
    free(shards->log.plan);
    directory_free(shards->directory);
    free(shards);
}

/* The first group's object is freed last: its modules own some modules of the others. */
void shards_free(struct shards *shards)
{
    for (struct shards *at = shards != NULL ? shards->next : NULL, *next; at != NULL; at = next) {
        next = at->next;
        free_one(at);
    }
    if (shards != NULL) {
        free_one(shards);
    }
}
