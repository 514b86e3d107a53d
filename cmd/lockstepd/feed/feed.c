#include "cmd/lockstepd/feed/feed.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/plant.h"
#include "store/settings.h"
#include "store/slots_effect.h"

#define BLOCK_CAPACITY ((size_t)64 * 1024)
#define BLOCK_BYTES ((size_t)60 * 1024) /* a block of this size counts as full */
/* A larger transaction is delivered as several. */
#define TRANSACTION_BYTES_MAX ((size_t)1024 * 1024)
/* The position before the event `join` (docs/internals/FORMATS.md, section Change feed). */
#define FEED_SHARD_BEGIN 1u
/* How many bytes of events are searched in one loop iteration. */
#define ITERATION_BYTES ((size_t)1024 * 1024)

struct feed {
    struct store *store;
    struct store_observer observer;
    struct feed_ring *ring; /* holds all events except those of the open block */
    bool is_on;
    uint64_t bytes_max;
    uint64_t settings; /* digest of the settings when they were last checked */
    uint64_t found;    /* the last revision in the ring when the node started */
    /* The open block: all events that are newer than those in the ring. */
    struct resp_buffer events;
    size_t settled;     /* how many bytes belong to finished transactions */
    size_t newest;      /* where the newest event begins */
    uint64_t last;      /* the newest event's revision */
    unsigned part;      /* the newest event's part within that revision */
    uint64_t shown;     /* the last revision that clients may see: not of a transaction that is being applied */
    size_t shown_bytes; /* the bytes of the open block up to `shown` */
    struct list listeners;
};

/* --- Noting changes ----------------------------------------------------------------------------------------------- */

static void begin_anew(struct feed *feed, uint64_t revision)
{
    resp_buffer_clear(&feed->events);
    feed->events.failed = false;
    feed->settled = 0;
    feed->last = revision;
    feed->shown = revision;
    feed->shown_bytes = 0;
    feed->part = 0;
}

static void wake(struct feed *feed)
{
    while (!list_empty(&feed->listeners)) {
        struct feed_listener *listener = LIST_OWNER(feed->listeners.next, struct feed_listener, link);
        list_remove(&listener->link);
        listener->ready(listener);
    }
}

static void end_transaction(struct feed *feed)
{
    feed_event_end(&feed->events, feed->newest);
    feed->settled = feed->events.len;
}

/* Record a revision that changed no client's key. */
static void note_inner(struct feed *feed, uint64_t revision)
{
    const bool is_alone = feed->settled == feed->events.len;

    feed->newest = feed_event_add_mark(&feed->events, revision);
    feed->last = revision;
    feed->part = 0;
    if (is_alone) {
        end_transaction(feed);
    }
}

/* Move the open block to the ring in the middle of a large transaction. The events that clients may already see get a
 * block of their own; the others stay hidden until the transaction has been applied. */
static void hand_over_part(struct feed *feed)
{
    struct resp_buffer *events = &feed->events;
    struct resp_buffer hidden;

    if (feed->shown_bytes > 0) {
        resp_buffer_init(&hidden);
        resp_buffer_append(&hidden, events->data + feed->shown_bytes, events->len - feed->shown_bytes);
        events->len = feed->shown_bytes;
        feed_ring_add(feed->ring, feed->shown, events);
        *events = hidden;
    }
    feed_ring_add(feed->ring, feed->last, events);
    feed->settled = 0;
    feed->shown_bytes = 0;
}

/* Restart the feed at FEED_SHARD_BEGIN when the shard joins. It had no keys before, so clients can start there. */
static void begin_if_joined(struct feed *feed, const struct store_change *change)
{
    struct store_slots_effect effect;

    if (store_slots_effect_of(change, &effect) && effect.kind == STORE_SLOTS_JOINED) {
        feed_ring_reset(feed->ring, FEED_SHARD_BEGIN);
        begin_anew(feed, FEED_SHARD_BEGIN);
        feed->last = change->revision - 1;
    }
}

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct feed *feed = ctx;

    if (change->event == STORE_EVENT_PUBLISH || change->event == STORE_EVENT_SPUBLISH) {
        return;
    }
    if (change->event == STORE_EVENT_REPLACED) {
        feed_ring_reset(feed->ring, change->revision);
        begin_anew(feed, change->revision);
        wake(feed);
        return;
    }
    if (change->revision <= feed_ring_end(feed->ring)) {
        return; /* this entry was already applied before the node started */
    }
    if (change->event == STORE_EVENT_SLOTS) {
        begin_if_joined(feed, change);
    }
    /* The two events of a RENAME stay in one block. */
    if (change->revision > feed->last && feed->settled == feed->events.len &&
        feed->events.len > TRANSACTION_BYTES_MAX) {
        hand_over_part(feed);
    }
    if (feed->events.data == NULL) {
        (void)resp_buffer_reserve(&feed->events, BLOCK_CAPACITY);
    }
    if (change->revision > feed->last + 1) {
        note_inner(feed, change->revision - 1);
    }
    feed->part = change->revision == feed->last ? feed->part + 1 : 0;
    feed->last = change->revision;
    feed->newest = feed_event_add(&feed->events, change, feed->part);
    if (feed->events.len - feed->settled > TRANSACTION_BYTES_MAX) {
        end_transaction(feed);
    }
}

static void transaction_end_cb(void *ctx)
{
    struct feed *feed = ctx;
    const uint64_t revision = store_revision(feed->store);

    if (revision <= feed->shown) {
        return;
    }
    if (revision > feed->last) {
        note_inner(feed, revision);
    }
    end_transaction(feed);
    feed->shown = feed->last;
    feed->shown_bytes = feed->events.len;
    if (feed->events.len >= BLOCK_BYTES || feed->events.failed) {
        feed_ring_add(feed->ring, feed->shown, &feed->events);
        begin_anew(feed, feed->shown);
    }
    if (!list_empty(&feed->listeners)) {
        wake(feed);
    }
}

/* --- On and off --------------------------------------------------------------------------------------------------- */

static void turn_on(struct feed *feed)
{
    const uint64_t revision = store_revision(feed->store);
    const uint64_t end = feed_ring_end(feed->ring);

    if (end < revision || end == 0) {
        feed_ring_reset(feed->ring, PLANT(PLANT_FEED_GAP) ? end : revision);
    }
    begin_anew(feed, feed_ring_end(feed->ring));
    store_observe(feed->store, &feed->observer);
    feed->is_on = true;
}

/* Turns the feed off. The ring keeps its events of later changes, since a node that is replaying its log after a start
 * will reach them. */
static void turn_off(struct feed *feed)
{
    store_unobserve(feed->store, &feed->observer);
    feed->is_on = false;
    begin_anew(feed, 0);
    if (store_revision(feed->store) >= feed_ring_end(feed->ring)) {
        feed_ring_reset(feed->ring, 0);
    }
    wake(feed);
}

static bool is_wanted(const struct feed *feed)
{
    struct store_setting setting;

    return feed->bytes_max > 0 && store_setting_find(feed->store, FEED_SETTING, &setting) &&
           setting.value.iov_len == 3 && memcmp(setting.value.iov_base, "yes", 3) == 0;
}

void feed_follow(struct feed *feed)
{
    const uint64_t settings = store_settings_digest(feed->store);

    if (settings == feed->settings) {
        return;
    }
    feed->settings = settings;
    const bool wanted = is_wanted(feed);
    if (wanted && !feed->is_on) {
        turn_on(feed);
    } else if (!wanted && feed->is_on) {
        turn_off(feed);
    }
}

void feed_forget_unapplied(struct feed *feed)
{
    feed->found = store_revision(feed->store);
    if (feed_ring_end(feed->ring) > feed->found) {
        feed_ring_reset(feed->ring, feed->found);
        begin_anew(feed, feed->found);
        wake(feed);
    }
}

void feed_resize(struct feed *feed, uint64_t bytes_max)
{
    if (bytes_max == feed->bytes_max) {
        return;
    }
    feed->bytes_max = bytes_max;
    feed->settings = 0;
    if (bytes_max > 0) {
        feed_ring_resize(feed->ring, bytes_max);
    }
}

/* --- Durable ------------------------------------------------------------------------------------------------------ */

void feed_sync(struct feed *feed)
{
    if (!feed->is_on || PLANT(PLANT_FEED_GAP)) {
        return;
    }
    assert(feed->settled == feed->events.len);
    if (feed->events.len > 0) {
        feed_ring_add(feed->ring, feed->shown, &feed->events);
        begin_anew(feed, feed->shown);
    }
    feed_ring_sync(feed->ring);
}

bool feed_is_durable(const struct feed *feed, uint64_t revision)
{
    return !feed->is_on || PLANT(PLANT_FEED_GAP) || feed_ring_synced(feed->ring) >= revision || feed->shown < revision;
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

void feed_listen(struct feed *feed, struct feed_listener *listener)
{
    list_push(&feed->listeners, &listener->link);
}

void feed_status(const struct feed *feed, struct feed_status *figures)
{
    if (feed == NULL) {
        *figures = (struct feed_status){.is_on = false};
        return;
    }
    *figures = (struct feed_status){.is_on = feed->is_on,
                                    .begin = feed_ring_begin(feed->ring),
                                    .end = feed->is_on ? feed->shown : 0,
                                    .is_behind = store_revision(feed->store) < feed->found,
                                    .bytes = feed_ring_bytes(feed->ring)};
}

/* Find the blocks with events after this position that clients may see. */
static unsigned find(const struct feed *feed, const struct feed_position *position, struct feed_location *places)
{
    const bool in_part = position->part != FEED_ALL_PARTS && position->revision > 0;

    unsigned n = feed_ring_find(feed->ring, position->revision - in_part, places, FEED_LOCATIONS);

    while (n > 0 && places[n - 1].end > feed->shown) {
        n--;
    }
    return n;
}

enum feed_outcome feed_search(struct feed *feed, struct feed_search *search,
                              struct feed_location places[FEED_LOCATIONS], unsigned *n)
{
    size_t bytes = 0;

    if (!feed->is_on || search->position.revision < feed_ring_begin(feed->ring)) {
        return FEED_GONE;
    }
    while ((*n = find(feed, &search->position, places)) > 0) {
        for (unsigned i = 0; i < *n; i++) {
            if (places[i].events == NULL) {
                *n = i == 0 ? *n : 0;
                return i == 0 ? FEED_IN_FILES : FEED_MORE;
            }
            if (!feed_search_in(search, places[i].events, places[i].len)) {
                return FEED_ENOUGH;
            }
            search->position = (struct feed_position){places[i].end, FEED_ALL_PARTS};
            bytes += places[i].len;
            if (bytes >= ITERATION_BYTES) {
                return FEED_MORE;
            }
        }
    }
    if (search->position.revision > feed->shown ||
        (search->position.revision == feed->shown && search->position.part == FEED_ALL_PARTS)) {
        return FEED_AT_END; /* the client may be ahead, having read from another node */
    }
    if (!feed_search_in(search, feed->events.data, feed->shown_bytes)) {
        return FEED_ENOUGH;
    }
    search->position = (struct feed_position){feed->shown, FEED_ALL_PARTS};
    return FEED_AT_END;
}

void feed_damaged(struct feed *feed, const struct feed_location *place)
{
    if (feed->is_on) {
        feed_ring_drop(feed->ring, place);
    }
}

/* --- Begin and end ------------------------------------------------------------------------------------------------ */

struct feed *feed_new(const struct feed_config *config)
{
    struct feed *feed = calloc(1, sizeof *feed);

    if (feed == NULL) {
        return NULL;
    }
    feed->store = config->store;
    feed->bytes_max = config->bytes_max;
    feed->observer = (struct store_observer){.changed = changed_cb, .settled = transaction_end_cb, .ctx = feed};
    list_init(&feed->listeners);
    resp_buffer_init(&feed->events);
    feed->ring = feed_ring_open(config->loop, config->dir, config->group, config->bytes_max, config->log);
    if (feed->ring == NULL) {
        free(feed);
        return NULL;
    }
    feed->found = feed_ring_end(feed->ring);
    return feed;
}

void feed_close(struct feed *feed, void (*closed)(void *ctx), void *ctx)
{
    if (feed->is_on) {
        store_unobserve(feed->store, &feed->observer);
    }
    while (!list_empty(&feed->listeners)) {
        list_remove(feed->listeners.next);
    }
    resp_buffer_fini(&feed->events);
    feed_ring_close(feed->ring, closed, ctx);
    free(feed);
}
