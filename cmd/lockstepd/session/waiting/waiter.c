/* The queues of blocked clients, and who is woken when a key changes. */
#include <assert.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/work/pause.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/util/name_hash.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/waiter.h"
#include "consensus/plant.h"
#include "store/blocking.h"

/* Wakes a waiter whose key has changed. */
static void wake(struct waiter *w)
{
    if (w->wait.state != WAIT_PARKED || !remote_waiters_expect_wakeup(w)) {
        wait_wake(&w->wait);
    }
}

/* Wakes a waiter regardless of which node leads, because it may get an error, or its key belongs to another group.
 * Parked clients of other nodes are woken by those nodes. */
static void wake_here(struct waiter *w)
{
    if (w->wait.state != WAIT_PARKED || w->node == 0) {
        wait_wake(&w->wait);
    }
}

static uint64_t waits_hash(enum waits_for kind, unsigned database, struct iovec name)
{
    return name_hash(name, (uint64_t)kind * STORE_DATABASES + database);
}

/* Returns the first client for this key from `at` on, or NULL if there is none. */
static struct waited_key *find_from(const struct blocks *blocks, struct hashed *at, struct iovec name)
{
    for (; at != NULL; at = buckets_next(&blocks->keys, at)) {
        struct waited_key *key = LIST_OWNER(at, struct waited_key, place);
        if (arg_equal(key->name, name)) {
            return key;
        }
    }
    return NULL;
}

static struct waited_key *first_of(const struct blocks *blocks, uint64_t hash, struct iovec name)
{
    return find_from(blocks, buckets_first(&blocks->keys, hash), name);
}

/* As first_of, but skips the lookup if nobody waits for a value of this kind. */
static struct waited_key *first_for(const struct blocks *blocks, enum waits_for kind, unsigned database,
                                    struct iovec name)
{
    return blocks->n[kind] > 0 ? first_of(blocks, waits_hash(kind, database, name), name) : NULL;
}

static struct waited_key *next_of(const struct waited_key *key)
{
    const struct blocks *blocks = key->by->blocks;

    return find_from(blocks, buckets_next(&blocks->keys, &key->place), key->name);
}

/* The first consumer from `at` on that reads the same stream for the same group as this one. */
static struct waited_key *find_consumer(struct hashed *at, const struct waited_key *same)
{
    const struct waiter *w = same->by;

    for (; at != NULL; at = buckets_next(&w->blocks->consumers, at)) {
        struct waited_key *key = LIST_OWNER(at, struct waited_key, in_group);
        if (arg_equal(key->name, same->name) && arg_equal(key->by->consumers, w->consumers)) {
            return key;
        }
    }
    return NULL;
}

static struct waited_key *first_consumer(const struct waited_key *key)
{
    return find_consumer(buckets_first(&key->by->blocks->consumers, key->in_group.hash), key);
}

static struct waited_key *next_consumer(const struct waited_key *key)
{
    return find_consumer(buckets_next(&key->by->blocks->consumers, &key->in_group), key);
}

/* The most clients that try to pop from one key at once. More would cost a long walk for each element. */
#define TRIES_MAX 256u

/* An element of a list or sorted set goes to the first waiter. Its pop changes the key again, which wakes the next one.
 * If a waiter was woken early for this element, the element is still owed to that waiter. */
static void wake_taker(struct waited_key *key)
{
    struct waiter *busy = key != NULL ? key->by : NULL;
    unsigned n = 0;

    while (key != NULL && key->by->wait.state != WAIT_PARKED) {
        if (key->by->early && key->by->wait.event != WAIT_CHANGED) {
            wait_wake(&key->by->wait);
            return;
        }
        if (++n == TRIES_MAX) {
            busy->blocks->is_crowded = true;
            key = NULL;
            break;
        }
        key = next_of(key);
    }
    if (busy != NULL) {
        wake(key != NULL ? key->by : busy);
    }
}

/* What has happened to a stream. */
enum stream_event {
    STREAM_HAS_MORE, /* a new entry, for one consumer of each group */
    STREAM_WAS_READ  /* a consumer has read, and there may be more for the next one */
};

/* True if this consumer should be woken for the event. A consumer whose try is in progress may have been too early for
 * a new entry, and so remains eligible for it. */
static bool can_use(const struct waiter *w, enum stream_event event)
{
    return event == STREAM_HAS_MORE ? !w->early : w->wait.state == WAIT_PARKED;
}

/* Wakes the first consumer of the group that can use the event, or else the first one. */
static void wake_consumer(struct waited_key *first, enum stream_event event)
{
    const struct waited_key *next = first;

    for (unsigned n = 1; next != NULL && !can_use(next->by, event); n++) {
        first->by->blocks->is_crowded = first->by->blocks->is_crowded || n == TRIES_MAX;
        next = n < TRIES_MAX ? next_consumer(next) : NULL;
    }
    struct waiter *w = next != NULL ? next->by : first->by;
    if (event == STREAM_HAS_MORE && !w->is_registered) {
        w->more = w->wait.state != WAIT_PARKED;
        w->early = true;
    }
    wake(w);
}

/* New entries of a stream go to all clients that only read, and to one consumer of each group. */
static void wake_readers(struct waited_key *key, enum stream_event event)
{
    for (; key != NULL; key = next_of(key)) {
        if (waiter_is_consumer(key->by)) {
            wake_consumer(key, event);
        } else if (event == STREAM_HAS_MORE) {
            wake(key->by);
        }
    }
}

/* Wake this node's consumers of all groups of a stream, or only those that claim. */
static void wake_groups(struct waited_key *key, bool only_claimers)
{
    for (; key != NULL; key = next_of(key)) {
        for (struct waited_key *c = waiter_is_consumer(key->by) ? key : NULL; c != NULL; c = next_consumer(c)) {
            if (!only_claimers || c->by->claims) {
                wake_here(c->by);
            }
        }
    }
}

static void wake_all(struct blocks *blocks)
{
    for (struct list *l = blocks->all.next; l != &blocks->all; l = l->next) {
        wake_here(LIST_OWNER(l, struct waiter, link));
    }
}

/* True if the command adds elements to its key, for which clients may wait. */
static bool adds(const struct store_command *command, enum waits_for *kind)
{
    const struct store_key_range *key = &command->keys[0];

    *kind = (command->categories & CATEGORY_LIST) != 0 ? WAITS_FOR_LIST : WAITS_FOR_ZSET;
    return (command->categories & (CATEGORY_LIST | CATEGORY_SORTEDSET)) != 0 && key->first == 1 && key->last == 1 &&
           (key->use & KEY_RW) != 0 && (key->use & (KEY_INSERT | KEY_UPDATE)) != 0;
}

/* Wakes the longest-waiting clients early, for a command that is about to add elements. */
static void call_takers(const struct blocks *blocks, const struct executor *executor, struct store_request in)
{
    const struct store_command *command =
        in.command != NULL ? store_command_guarded(in.command, &in.argv, &in.argc) : NULL;
    enum waits_for kind;
    unsigned n = 0;

    if (command == NULL || !adds(command, &kind)) {
        return;
    }
    unsigned elements = kind == WAITS_FOR_LIST ? in.argc - 2 : (in.argc - 2) / 2; /* an upper bound */
    for (struct waited_key *key = first_for(blocks, kind, in.database, in.argv[1]); key != NULL && elements > 0;
         key = next_of(key)) {
        struct waiter *w = key->by;
        if (++n > TRIES_MAX) {
            w->blocks->is_crowded = true;
            return;
        }
        if (w->early || group_executor(w->group) != executor) {
            continue;
        }
        const bool is_free = w->wait.state == WAIT_PARKED || (wait_is_scheduled(&w->wait) && !w->found);
        w->early = true; /* even during a try, which may run before the push */
        w->more = w->wait.state != WAIT_PARKED;
        elements--;
        if (is_free) {
            w->found = true;
            wait_go(&w->wait);
        }
    }
}

/* The leader is logging a request that may add elements. The pops of the waiting clients follow it in the same entry,
 * so a delivery takes one round through the log instead of two. If they find nothing after all, they keep waiting. */
static void added_cb(void *ctx, const struct executor *executor, const struct store_request *in)
{
    const struct blocks *blocks = ctx;

    if (blocks->n[WAITS_FOR_LIST] + blocks->n[WAITS_FOR_ZSET] == 0) {
        return;
    }
    for (unsigned i = 0; i < store_request_count(in); i++) {
        call_takers(blocks, executor, store_request_at(in, i));
    }
}

static void changed_cb(void *ctx, struct group *group, const struct store_change *change)
{
    struct blocks *blocks = ctx;
    const struct iovec name = change->name;
    const unsigned db = change->database;

    (void)group; /* a key may move to another group */
    if (change->removed) {
        wake_taker(first_for(blocks, WAITS_FOR_LOCK, db, name));
    }
    switch (change->event) {
    case STORE_EVENT_DEL:
    case STORE_EVENT_EXPIRED:
    case STORE_EVENT_EVICTED:
    case STORE_EVENT_RENAME_FROM:
    case STORE_EVENT_MOVE_FROM:
    case STORE_EVENT_XGROUP_DESTROY:
        /* A blocked XREADGROUP fails if its stream or its consumer group is deleted. */
        wake_groups(first_for(blocks, WAITS_FOR_STREAM, db, name), false);
        return;
    case STORE_EVENT_XREADGROUP:
        wake_readers(first_for(blocks, WAITS_FOR_STREAM, db, name), STREAM_WAS_READ);
        return;
    case STORE_EVENT_XNACK:
        /* Entries were released. Each node wakes its own clients with CLAIM, since the leader doesn't know them. */
        wake_groups(first_for(blocks, WAITS_FOR_STREAM, db, name), true);
        return;
    case STORE_EVENT_EXPIRE:
    case STORE_EVENT_PERSIST:
    case STORE_EVENT_PUBLISH:
    case STORE_EVENT_SPUBLISH:
    case STORE_EVENT_SETTINGS:
    case STORE_EVENT_SCRIPTS:
    case STORE_EVENT_FILL:
    case STORE_EVENT_XACK:
    case STORE_EVENT_XCLAIM:
    case STORE_EVENT_XIDMP:
    case STORE_EVENT_XSEEN:
    case STORE_EVENT_XGROUP_CREATECONSUMER:
    case STORE_EVENT_XGROUP_DELCONSUMER:
        return; /* these events add no data */
    case STORE_EVENT_FLUSH:
    case STORE_EVENT_SWAP:
    case STORE_EVENT_PREFIXES:
    case STORE_EVENT_REPLACED:
        wake_all(blocks);
        return;
    default:
        if (!change->removed) {
            wake_taker(first_for(blocks, WAITS_FOR_LIST, db, name));
            wake_taker(first_for(blocks, WAITS_FOR_ZSET, db, name));
        }
        wake_readers(first_for(blocks, WAITS_FOR_STREAM, db, name), STREAM_HAS_MORE);
    }
}

/* --- The lines ---------------------------------------------------------------------------------------------------- */

/* True if the client has just been queued for the same key, because its command names the key twice. */
static bool is_repeated(const struct waited_key *key)
{
    const struct blocks *blocks = key->by->blocks;
    const struct hashed *last = buckets_last(&blocks->keys, key->place.hash);
    const struct waited_key *other = last != NULL ? LIST_OWNER(last, struct waited_key, place) : NULL;

    if (waiter_is_consumer(key->by)) {
        last = buckets_last(&blocks->consumers, key->in_group.hash);
        other = last != NULL ? LIST_OWNER(last, struct waited_key, in_group) : NULL;
    }
    return other != NULL && other->by == key->by && arg_equal(other->name, key->name);
}

static void enter_queue(struct waited_key *key)
{
    struct blocks *blocks = key->by->blocks;
    const bool is_consumer = waiter_is_consumer(key->by);

    list_init(&key->place.link);
    list_init(&key->in_group.link);
    key->in_group.hash = is_consumer ? name_hash(key->by->consumers, key->place.hash) : 0;
    if (is_repeated(key)) {
        key->by = NULL;
        return;
    }
    if (!is_consumer || first_consumer(key) == NULL) {
        buckets_add(&blocks->keys, &key->place, key->place.hash);
    }
    if (is_consumer) {
        buckets_add(&blocks->consumers, &key->in_group, key->in_group.hash);
    }
}

/* Returns the client right before this one, or NULL if this is the first. For a consumer, only consumers of the same
 * group count. */
static struct waited_key *previous_of(const struct waited_key *key)
{
    const struct waiter *w = key->by;
    const bool is_consumer = waiter_is_consumer(w);
    const struct buckets *table = is_consumer ? &w->blocks->consumers : &w->blocks->keys;

    for (struct hashed *at = buckets_previous(table, is_consumer ? &key->in_group : &key->place); at != NULL;
         at = buckets_previous(table, at)) {
        struct waited_key *other =
            is_consumer ? LIST_OWNER(at, struct waited_key, in_group) : LIST_OWNER(at, struct waited_key, place);
        if (arg_equal(other->name, key->name) && (!is_consumer || arg_equal(other->by->consumers, w->consumers))) {
            return other;
        }
    }
    return NULL;
}

/* The first client of the same node that came later than this one, but is queued before it; or NULL. Such a client
 * keeps its position if it is being woken. */
static struct waited_key *find_overtaker(const struct waited_key *key)
{
    const struct waiter *w = key->by;
    struct waited_key *other = previous_of(key), *overtaker = NULL;

    for (unsigned n = 0; n < TRIES_MAX && other != NULL; n++) {
        if (other->by->node == w->node && (other->by->came < w->came || other->by->wait.state != WAIT_PARKED)) {
            break;
        }
        overtaker = other->by->node == w->node ? other : overtaker;
        other = previous_of(other);
    }
    return overtaker;
}

/* Restores the arrival order of one node's clients. A node registers a client with the leader when the client's first
 * try has found nothing. A client that came later may have been faster: its node could answer from memory, for
 * example. */
static void restore_order(struct waited_key *key)
{
    struct blocks *blocks = key->by->blocks;
    struct waited_key *overtaker = find_overtaker(key);

    if (overtaker == NULL || PLANT(PLANT_LINE_AS_TOLD)) {
        return;
    }
    if (!waiter_is_consumer(key->by)) {
        buckets_move_before(&key->place, &overtaker->place);
        return;
    }
    buckets_move_before(&key->in_group, &overtaker->in_group);
    if (first_consumer(key) == key) {
        buckets_remove(&blocks->keys, &overtaker->place);
        buckets_add(&blocks->keys, &key->place, key->place.hash);
    }
}

/* Removes a client from a key's queue. If it was the first consumer of its group, the next one takes its place. */
static void leave_queue(struct waited_key *key)
{
    struct blocks *blocks = key->by->blocks;
    const bool was_first = waiter_is_consumer(key->by) && !list_empty(&key->place.link);
    struct waited_key *next = was_first ? next_consumer(key) : NULL;

    buckets_remove(&blocks->keys, &key->place);
    buckets_remove(&blocks->consumers, &key->in_group);
    if (next != NULL) {
        buckets_add(&blocks->keys, &next->place, next->place.hash);
    }
}

void waiter_enter(struct waiter *w)
{
    listen_begin(&w->blocks->listening, w->blocks->sessions->node);
    list_push(&w->blocks->all, &w->link);
    w->blocks->n[w->kind]++;
    for (unsigned i = 0; i < w->n_keys; i++) {
        w->keys[i].by = w;
        w->keys[i].place.hash = waits_hash(w->kind, w->database, w->keys[i].name);
        enter_queue(&w->keys[i]);
    }
    for (unsigned i = 0; w->node != 0 && i < w->n_keys; i++) {
        if (w->keys[i].by != NULL) {
            restore_order(&w->keys[i]);
        }
    }
}

struct iovec *waiter_name_keys(const struct waiter *w, const char *command)
{
    struct iovec *argv = malloc((w->n_keys + 1) * sizeof *argv);

    if (argv == NULL) {
        return NULL;
    }
    argv[0] = arg_of(command);
    for (unsigned i = 0; i < w->n_keys; i++) {
        argv[i + 1] = w->keys[i].name;
    }
    return argv;
}

const char *waits_type(enum waits_for kind)
{
    static const char *const types[] = {
        [WAITS_FOR_LIST] = "list", [WAITS_FOR_ZSET] = "zset", [WAITS_FOR_STREAM] = "stream", [WAITS_FOR_LOCK] = "none"};

    return types[kind];
}

/* True if there is an element or an error for this client, after earlier waiters in a try have taken theirs. */
static bool has_something(const struct waiter *w, const struct waited_key *wanted)
{
    const struct store *store = group_store(w->group);

    if (waiter_is_consumer(w)) {
        return store_group_has_new_entries(store, w->database, wanted->name, w->consumers);
    }
    uint64_t left = store_elements_of(store, w->database, wanted->name, waits_type(w->kind));
    const struct waited_key *key = left > 0 ? first_of(w->blocks, wanted->place.hash, wanted->name) : NULL;
    for (unsigned n = 0; n < TRIES_MAX && key != NULL && key->by != w && left > 0; n++, key = next_of(key)) {
        left -= key->by->wait.state != WAIT_PARKED;
        key->by->more = key->by->more || left == 0; /* that waiter may pop another element, and leave this one */
    }
    return left > 0;
}

uint64_t waiter_claim_in_ms(const struct waiter *w)
{
    const uint64_t now_ms = replica_cluster_time(group_replica(w->group));
    uint64_t soonest_ms = executor_store_is_busy(group_executor(w->group)) ? 0 : UINT64_MAX;

    for (unsigned i = 0; i < w->n_keys && soonest_ms > now_ms; i++) {
        const uint64_t ms =
            store_group_claim_ms(group_store(w->group), w->database, w->keys[i].name, w->consumers, w->idle_min_ms);
        soonest_ms = ms < soonest_ms ? ms : soonest_ms;
    }
    return soonest_ms > now_ms ? soonest_ms - now_ms : 0;
}

/* Pending entries become idle without any event, so a client with CLAIM polls: when the oldest one is due, and at least
 * this often, since XCLAIM can make an entry older. */
#define CLAIM_POLL_MS_MAX 1000u
/* The shortest interval of those polls while nothing is pending, or while the client's tries find nothing. */
#define CLAIM_POLL_MS_MIN 100u

uint64_t waiter_claim_poll_ms(const struct waiter *w)
{
    const uint64_t due_ms = waiter_claim_in_ms(w);
    const uint64_t fresh_ms = w->idle_min_ms > CLAIM_POLL_MS_MIN ? w->idle_min_ms : CLAIM_POLL_MS_MIN;
    const uint64_t ms = due_ms == 0 ? CLAIM_POLL_MS_MIN : due_ms < fresh_ms ? due_ms : fresh_ms;

    return ms < CLAIM_POLL_MS_MAX ? ms : CLAIM_POLL_MS_MAX;
}

bool waiter_may_take(const struct waiter *w)
{
    bool may = executor_store_is_busy(group_executor(w->group)); /* a busy store can't be read, so assume data */

    for (unsigned i = 0; i < w->n_keys && !may; i++) {
        may = has_something(w, &w->keys[i]);
    }
    return may || (w->claims && waiter_claim_in_ms(w) == 0);
}

bool waiter_is_overtaking(const struct waiter *w)
{
    const struct waited_key *wanted = &w->keys[0];

    if (executor_store_is_busy(group_executor(w->group))) {
        return true; /* the store can't be read now */
    }
    const uint64_t elements = store_elements_of(group_store(w->group), w->database, wanted->name, waits_type(w->kind));
    unsigned left = elements < TRIES_MAX ? (unsigned)elements : TRIES_MAX;

    if (left == 0) {
        return false; /* the key has another type */
    }
    for (const struct waited_key *key = first_of(w->blocks, wanted->place.hash, wanted->name);
         key != NULL && key->by != w && left > 0; key = next_of(key)) {
        left--;
    }
    return left == 0;
}

/* Wakes the first waiter, or has it check once more, since there may be data that nobody is trying to take. If it pops
 * an element, the change of the key wakes the next one. */
static void wake_next(struct waited_key *first)
{
    if (first == NULL || first->by->wait.state == WAIT_PARKED || first->by->blocks->is_crowded) {
        wake_taker(first);
    } else {
        first->by->more = true;
    }
}

void waiter_wake_first(const struct waiter *w)
{
    for (unsigned i = 0; i < w->n_keys; i++) {
        const struct waited_key *key = &w->keys[i];
        struct waited_key *first = key->by != NULL && waiter_is_consumer(w) ? first_consumer(key) : NULL;
        if (first != NULL) {
            wake_consumer(first, STREAM_WAS_READ);
        } else if (key->by != NULL && w->kind != WAITS_FOR_STREAM) {
            wake_next(first_of(w->blocks, key->place.hash, key->name));
        }
    }
}

void waiter_leave(struct waiter *w)
{
    const bool was_next = (!w->took && (w->wait.state != WAIT_PARKED || w->wait.event == WAIT_CHANGED)) || w->more ||
                          (w->blocks->is_crowded && (w->kind != WAITS_FOR_STREAM || waiter_is_consumer(w)));

    list_remove(&w->link);
    w->blocks->n[w->kind]--;
    for (unsigned i = 0; i < w->n_keys; i++) {
        if (w->keys[i].by != NULL) {
            leave_queue(&w->keys[i]);
        }
    }
    if (was_next && !PLANT(PLANT_TURN_LOST)) {
        waiter_wake_first(w);
    }
    listen_end(&w->blocks->listening, w->blocks->sessions->node);
    if (list_empty(&w->blocks->all)) {
        w->blocks->is_crowded = false;
    }
}

struct waiter *waiter_first(struct waiter *w)
{
    if (w->n_keys == 0) {
        return w;
    }
    const struct waited_key *key = &w->keys[0];
    return waiter_is_consumer(w) ? first_consumer(key)->by : first_of(w->blocks, key->place.hash, key->name)->by;
}

/* --- All clients of a node ---------------------------------------------------------------------------------------- */

struct blocks *blocks_new(struct sessions *sessions)
{
    struct blocks *blocks = calloc(1, sizeof *blocks);

    if (blocks == NULL) {
        return NULL;
    }
    list_init(&blocks->all);
    reply_record_init(&blocks->looked);
    blocks->sessions = sessions;
    blocks->listening = (struct listening){.changed = changed_cb, .added = added_cb, .ctx = blocks};
    return blocks;
}

void blocks_free(struct blocks *blocks)
{
    assert(blocks == NULL || blocks->listening.n == 0);
    if (blocks != NULL) {
        buckets_fini(&blocks->keys);
        buckets_fini(&blocks->consumers);
        buckets_fini(&blocks->remote.by_ticket);
        reply_record_fini(&blocks->looked);
        free(blocks);
    }
}
