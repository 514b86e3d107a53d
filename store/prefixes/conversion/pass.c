/* Passes over the keys of a prefix (store/conversion.h). A copy notes the names of keys that change, and sends these
 * keys again, in rounds. A large collection that is written steadily would never be done that way. So once it is in the
 * queue, the commands that change it follow it there. This applies to merge groups; other receivers get records
 * (records.h). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"
#include "base/refusable.h"
#include "store/arg.h"
#include "store/effect.h"
#include "store/keyspace/key.h"
#include "store/merge/name_set.h"
#include "store/prefixes/conversion/marker.h"
#include "store/prefixes/conversion/records.h"
#include "store/prefixes/conversion/staged.h"
#include "store/slots.h"
#include "store/tier/lookup.h"

#define BATCH_BYTES ((size_t)64 * 1024)
#define BACKLOG_BYTES_MAX ((size_t)256 * 1024 * 1024)
#define VISITS_MAX 4096u /* keys and buckets in one call */
#define ROUNDS_MAX 16u   /* the most rounds of resending changed keys after the walk */
/* How many keys an error names, and how much of each name. */
#define NAMED_MAX 3u
#define NAMED_BYTES 96u

struct store_pass {
    struct store_pass_config config;
    struct store_observer observer;
    unsigned database; /* the database being walked, or STORE_DATABASES once the walk has ended */
    uint64_t cursor, keys;
    unsigned visits;
    /* These sets group their names by database. */
    struct name_set changed;  /* the keys to send in the next round */
    struct name_set round;    /* the keys of this round, sent up to `round_at` */
    struct name_set streamed; /* large collections; one is marked if the queue has all its changes */
    uint32_t round_at;
    unsigned rounds;
    bool has_caught_up, is_sealed;
    struct buffer queue; /* staged commands, sent up to `queue_at` */
    size_t queue_at;
    struct staged_bulk bulk; /* the large collection being staged; it enters the queue first */
    struct buffer behind;    /* changes that are held back until `bulk` has ended */
    struct records records;
    bool has_records; /* `batch` holds records, not staged commands */
    struct buffer batch, selected;
    uint64_t obstacles;
    unsigned n_named;
    char named[STORE_CONVERSION_ERROR_MAX - 90], error[STORE_CONVERSION_ERROR_MAX];
};

static size_t queued_bytes(const struct store_pass *p)
{
    return p->queue.len - p->queue_at;
}

static size_t batch_bytes(const struct store_pass *p)
{
    return p->config.entry_bytes_max / 2 < BATCH_BYTES ? p->config.entry_bytes_max / 2 : BATCH_BYTES;
}

static void fail(struct store_pass *p, const char *error)
{
    (void)snprintf(p->error, sizeof p->error, "%s", error);
}

/* --- Keys that can't be merged ------------------------------------------------------------------------------------ */

static void note_unmergeable(struct store_pass *p, unsigned database, struct iovec name, const char *why)
{
    char shown[NAMED_BYTES + sizeof "\\xff"] = "", place[sizeof ", db 4294967295"] = "";
    const uint8_t *bytes = name.iov_base;
    const size_t used = strlen(p->named), room = sizeof p->named - used;
    size_t i = 0;

    if (++p->obstacles > NAMED_MAX) {
        return;
    }
    for (size_t len = 0; i < name.iov_len && len < NAMED_BYTES; i++) {
        const bool is_plain = bytes[i] >= ' ' && bytes[i] <= '~' && bytes[i] != '"' && bytes[i] != '\\';
        len += (size_t)snprintf(shown + len, sizeof shown - len, is_plain ? "%c" : "\\x%02x", bytes[i]);
    }
    if (database > 0) {
        (void)snprintf(place, sizeof place, ", db %u", database);
    }
    if ((size_t)snprintf(p->named + used, room, "%s\"%s%s\" (%s%s)", used > 0 ? ", " : "", shown,
                         i < name.iov_len ? "..." : "", why, place) < room) {
        p->n_named++;
    } else {
        p->named[used] = '\0';
    }
}

static void report_unmergeable(struct store_pass *p)
{
    char more[32] = "";

    if (p->obstacles > p->n_named) {
        (void)snprintf(more, sizeof more, " and %" PRIu64 " more", p->obstacles - p->n_named);
    }
    (void)snprintf(p->error, sizeof p->error, "ERR delete or rename the keys that can't be merged: %s%s", p->named,
                   more);
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

static bool is_large(const struct key *key)
{
    return key != NULL && key_type(key) != KEYSPACE_STRING && key_large(key) != NULL;
}

/* Queues a change as the command that repeats it. Returns false if there is no such command, or it is too long. */
static bool queue_delta(struct store_pass *p, const struct store_change *change)
{
    struct store_effect effect;
    struct staged delta;

    store_effect_of(change, 0, batch_bytes(p), &effect);
    delta.database = change->database;
    delta.flags = STAGED_DELTA;
    delta.argc = effect.n_head + effect.n_tail;
    const bool is_short = effect.kind == STORE_EFFECT_COMMAND && delta.argc <= STAGED_ARGS_MAX &&
                          !(effect.n_head > 0 && arg_is(effect.head[0], "restore"));
    if (is_short) {
        for (unsigned i = 0; i < delta.argc; i++) {
            delta.argv[i] = i < effect.n_head ? effect.head[i] : effect.tail[i - effect.n_head];
        }
        staged_write(p->bulk.large != NULL ? &p->behind : &p->queue, &delta);
    }
    store_effect_fini(&effect);
    return is_short;
}

static void note_change(struct store_pass *p, const struct store_change *change)
{
    if (name_set_has(&p->streamed, change->database, change->name)) {
        const uint32_t i = name_set_add(&p->streamed, change->database, change->name);
        struct name *known = &p->streamed.at[i];
        known->is_marked = known->is_marked && !change->created && is_large(change->key) && queue_delta(p, change);
        if (known->is_marked) {
            return;
        }
    }
    (void)name_set_add(&p->changed, change->database, change->name);
}

static size_t backlog_bytes(const struct store_pass *p)
{
    return queued_bytes(p) + p->behind.len + name_set_bytes(&p->changed) + name_set_bytes(&p->streamed);
}

static void changed_cb(void *ctx, const struct store_change *change)
{
    struct store_pass *p = ctx;
    const enum store_event event = change->event;

    if (event == STORE_EVENT_FLUSH || event == STORE_EVENT_SWAP || event == STORE_EVENT_REPLACED) {
        fail(p, "TRYAGAIN a database was flushed, swapped or reloaded meanwhile");
    } else if (p->config.kind == STORE_PASS_COPY && p->config.rules != 0 && !p->is_sealed && p->error[0] == '\0' &&
               (change->key != NULL || change->removed) && pass_has_name(&p->config, change->name)) {
        const size_t before = backlog_bytes(p);
        note_change(p, change);
        if (backlog_bytes(p) > BACKLOG_BYTES_MAX ||
            !refusable_admits(before, saturating_sub(backlog_bytes(p), before))) {
            fail(p, "ERR the keys change faster than they can be copied: try again under less load");
        }
    }
}

/* --- Filling the queue -------------------------------------------------------------------------------------------- */

static void take_large(struct store_pass *p, unsigned database, const struct key *key)
{
    const uint32_t i = name_set_add(&p->streamed, database, key_name(key));

    if (!p->streamed.at[i].is_marked && p->bulk.large != NULL) {
        (void)name_set_add(&p->changed, database, key_name(key));
    } else if (!p->streamed.at[i].is_marked) {
        p->streamed.at[i].is_marked = true;
        staged_bulk_begin(&p->bulk, p->config.store, database, key);
    }
}

static void take_key(struct store_pass *p, unsigned database, const struct key *key)
{
    const char *obstacle = staged_unmergeable_reason(key, p->config.rules, p->config.entry_bytes_max);

    if (obstacle != NULL) {
        note_unmergeable(p, database, key_name(key), obstacle);
    } else if (is_large(key)) {
        take_large(p, database, key);
    } else if (p->config.kind == STORE_PASS_COPY) {
        staged_write_key(&p->queue, database, key, p->config.rules);
    }
}

static void open_and_take(struct store_pass *p, unsigned database, const struct key *key)
{
    const struct key *opened = tier_open(p->config.store, key);

    p->visits += opened != key ? VISITS_MAX / 8 : 0;
    take_key(p, database, opened);
    tier_close(p->config.store, key, opened);
}

/* Continues staging a large collection. Returns true if none is left, so that the queue can take further keys. */
static bool drain_large_collection(struct store_pass *p)
{
    while (p->bulk.large != NULL && queued_bytes(p) < batch_bytes(p)) {
        const enum staged_part part = staged_bulk_next(&p->bulk, &p->queue, p->config.entry_bytes_max);
        if (part == STAGED_TOO_LONG) {
            note_unmergeable(p, p->bulk.database, buffer_bytes(&p->bulk.name), "too large");
        }
        if (part != STAGED_MORE) {
            staged_bulk_end(&p->bulk, p->config.store);
            buffer_add(&p->queue, buffer_bytes(&p->behind));
            buffer_clear(&p->behind);
        }
    }
    return queued_bytes(p) < batch_bytes(p);
}

static void visit_cb(void *ctx, struct key *key)
{
    struct store_pass *p = ctx;
    const struct store *store = p->config.store;
    const struct iovec name = key_name(key);

    p->visits++;
    const bool takes_dead = p->config.kind == STORE_PASS_SWEEP && store->merge == NULL; /* expired keys are parked */
    if (!pass_has_key(&p->config, name) || (!takes_dead && keyspace_find_header(store, p->database, name) == NULL)) {
        return;
    }
    p->keys++;
    if (p->config.kind != STORE_PASS_SWEEP) {
        open_and_take(p, p->database, key);
    } else if (marker_is_away(store, name)) {
        staged_write_delete(&p->queue, p->database, name);
    }
}

static void walk(struct store_pass *p)
{
    for (p->visits = 0; drain_large_collection(p) && p->database < STORE_DATABASES && p->visits < VISITS_MAX;
         p->visits++) {
        const struct table *table = database_table(p->config.store, p->database);
        p->cursor = table->n_keys > 0 ? table_scan(table, p->cursor, visit_cb, p) : 0;
        p->database += p->cursor == 0;
    }
}

static void repeat_changed(struct store_pass *p)
{
    if (p->round_at == p->round.n) {
        const struct name_set done = p->round;
        p->round = p->changed;
        p->changed = done;
        name_set_clear(&p->changed);
        p->round_at = 0;
        p->rounds += queued_bytes(p) < batch_bytes(p);
    }
    for (; drain_large_collection(p) && p->round_at < p->round.n; p->round_at++) {
        const unsigned database = p->round.at[p->round_at].group;
        const struct iovec name = name_set_at(&p->round, p->round_at);
        const struct key *key = keyspace_find_header(p->config.store, database, name);
        if (key != NULL) {
            open_and_take(p, database, key);
        } else {
            staged_write_delete(&p->queue, database, name);
        }
    }
}

/* --- Batches ------------------------------------------------------------------------------------------------------ */

/* Moves whole commands from the queue to the batch: at least one. */
static void fill_batch(struct store_pass *p)
{
    const struct iovec rest = {p->queue.data + p->queue_at, queued_bytes(p)};
    struct reader r = reader_of(rest);
    struct staged command;
    size_t len = 0;

    while (staged_read(&r, &command) && (len == 0 || rest.iov_len - reader_rest(&r).iov_len <= batch_bytes(p))) {
        len = rest.iov_len - reader_rest(&r).iov_len;
    }
    if (!r.ok) {
        fail(p, "ERR the name of a key is too long for a merge prefix");
    }
    buffer_add(&p->batch, (struct iovec){rest.iov_base, len});
    p->queue_at += len;
    if (p->queue_at >= queued_bytes(p)) {
        memmove(p->queue.data, p->queue.data + p->queue_at, queued_bytes(p));
        p->queue.len -= p->queue_at;
        p->queue_at = 0;
    }
}

static bool is_drained(const struct store_pass *p)
{
    return p->database == STORE_DATABASES && queued_bytes(p) == 0 && p->bulk.large == NULL &&
           p->round_at == p->round.n && p->changed.n == 0;
}

static void next_commands(struct store_pass *p)
{
    walk(p);
    if (p->database == STORE_DATABASES) {
        repeat_changed(p);
    }
    if (p->config.kind == STORE_PASS_CHECK) {
        buffer_clear(&p->queue);
    }
    if (p->obstacles > 0 && (p->config.kind == STORE_PASS_COPY || is_drained(p))) {
        report_unmergeable(p);
    } else if (queued_bytes(p) > 0) {
        fill_batch(p);
    }
    p->has_caught_up = p->has_caught_up || is_drained(p) || p->rounds > ROUNDS_MAX;
}

/* Records go to all regions, which is slow. So they start once the commands have caught up; then both alternate. */
struct iovec store_pass_next(struct store_pass *p)
{
    buffer_clear(&p->batch);
    if (p->error[0] != '\0') {
        return (struct iovec){0};
    }
    p->has_records = p->has_caught_up && !records_status(&p->records).is_drained && (!p->has_records || is_drained(p));
    if (p->has_records) {
        records_next(&p->records, &p->batch);
    } else {
        next_commands(p);
    }
    return buffer_bytes(&p->batch);
}

struct iovec store_pass_select(struct store_pass *p, bool (*wants)(void *ctx, struct iovec key), void *ctx)
{
    struct staged command;

    buffer_clear(&p->selected);
    if (p->has_records) {
        records_select(buffer_bytes(&p->batch), wants, ctx, &p->selected);
    }
    for (struct reader r = reader_of(buffer_bytes(&p->batch)); !p->has_records && staged_read(&r, &command);) {
        if (wants(ctx, command.argv[1])) {
            staged_write(&p->selected, &command);
        }
    }
    return buffer_bytes(&p->selected);
}

void store_pass_seal(struct store_pass *p)
{
    p->is_sealed = true;
    records_seal(&p->records);
}

struct store_pass_status store_pass_status(const struct store_pass *p)
{
    const struct store_pass_status records = records_status(&p->records);

    return (struct store_pass_status){.error = p->error[0] != '\0' ? p->error : records.error,
                                      .has_caught_up = p->has_caught_up && records.has_caught_up,
                                      .is_drained = is_drained(p) && records.is_drained,
                                      .has_records = p->has_records,
                                      .keys = p->keys + records.keys};
}

/* --- Life --------------------------------------------------------------------------------------------------------- */

struct store_pass *store_pass_new(const struct store_pass_config *config)
{
    struct store_pass *p = calloc(1, sizeof *p);

    if (p == NULL) {
        return NULL;
    }
    p->config = *config;
    if (config->kind == STORE_PASS_COPY && !records_init(&p->records, &p->config)) {
        free(p);
        return NULL;
    }
    p->database = config->rules == 0 && config->kind != STORE_PASS_SWEEP ? STORE_DATABASES : 0;
    p->changed.seed = p->round.seed = p->streamed.seed = config->seed;
    p->observer = (struct store_observer){.changed = changed_cb, .ctx = p};
    store_observe(config->store, &p->observer);
    return p;
}

void store_pass_free(struct store_pass *p)
{
    if (p == NULL) {
        return;
    }
    store_unobserve(p->config.store, &p->observer);
    name_set_fini(&p->changed);
    name_set_fini(&p->round);
    name_set_fini(&p->streamed);
    records_fini(&p->records);
    staged_bulk_end(&p->bulk, p->config.store);
    buffer_fini(&p->behind);
    buffer_fini(&p->queue);
    buffer_fini(&p->batch);
    buffer_fini(&p->selected);
    free(p);
}
