/* The effects of a request: commands that repeat in the log what the speculation has done, and the checksum of their
 * replies.
 *
 * A speculation can't know how far the expiry of its entry will get. So it executes all expiry ops (store/overdue.h)
 * that are due in a key before it uses the key, and logs them. An op that the entry has executed already then does
 * nothing. */
#include <assert.h>

#include "base/levels.h"
#include "store/arg.h"
#include "store/entry/checksum.h"
#include "store/entry/format.h"
#include "store/overdue/expire.h"
#include "store/plant.h"
#include "store/prepared.h"
#include "store/speculation/speculation.h"
#include "store/value/value.h"

/* --- Collecting --------------------------------------------------------------------------------------------------- */

static void add(struct store_scripts *s, const struct store_request *command, uint64_t reply_hash)
{
    s->effects_lost = s->effects_lost || store_batch_add_request(&s->effects, command) != STORE_OK;
    if (s->ended == NULL && s->measure == NULL && budget_exceeds(s->effects.len, s->speculation.effects_max)) {
        s->ended = s->speculation.no_memory;
    }
    s->state.writes = s->state.writes || s->state.serves;
    if (STORE_PLANT(STORE_PLANT_SPECULATION_UNCHECKED)) {
        return;
    }
    s->checksum = checksum_add(s->checksum, command->command, reply_hash);
    if (s->state.serves) {
        s->served_checksum = checksum_add(s->served_checksum, command->command, reply_hash);
    }
}

static uint64_t hash_of_ok(void)
{
    struct reply_hash hash;
    reply_hash_init(&hash, NULL);
    hash.reply.ops->status(&hash.reply, "OK");
    return hash.value;
}

/* Logs the coordinator's time, from which TTLs count. It is the first effect if the speculation's time differs. */
static void add_origin(struct store_scripts *s)
{
    const struct iovec argv[] = {arg_of("lockstep.origin"), {&s->overlay.store->running.origin_ms, sizeof(uint64_t)}};
    const struct store_command *command = store_command_find(argv[0].iov_base, argv[0].iov_len);
    add(s, &(struct store_request){.command = command, .argv = argv, .argc = 2}, hash_of_ok());
    s->n_incidental++;
    s->state.has_logged_origin = true;
}

void effects_log(struct store_scripts *s, const struct store_request *command, uint64_t reply_hash)
{
    if (s->overlay.store->running.origin_ms != 0 && !s->state.has_logged_origin) {
        add_origin(s);
    }
    add(s, command, reply_hash);
}

void effects_log_ok(struct store_scripts *s, const struct store_request *command)
{
    effects_log(s, command, hash_of_ok());
}

void effects_clear(struct store_scripts *s)
{
    s->effects_lost = false;
    s->n_incidental = 0;
    s->checksum = 0;
    store_batch_clear(&s->effects);
}

enum store_status effects_add_to(const struct store_scripts *s, struct store_batch *to, const struct store_pause *pause)
{
    if (s->state.request > 0 && to->count > 0 && s->effects.count > 0 &&
        budget_exceeds(to->len + s->effects.len, s->speculation.effects_max)) {
        return STORE_FULL;
    }
    return store_batch_add_effects(to, &s->effects, s->speculation.level >= LEVEL_CHECKSUMS ? s->checksum : 0, pause);
}

uint32_t store_speculation_checksum(const struct store_scripts *s)
{
    return s->checksum;
}

/* --- Settling keys ------------------------------------------------------------------------------------------------ */

static bool is_due(const struct store *store, struct iovec name)
{
    const struct key *key = keyspace_find(store, name);
    return key != NULL && value_next_deadline(key) <= store->time_ms;
}

/* True if the host takes over the key's expiry backlog, to log it in separate entries. The speculation then fails. */
static bool leave_to_host(struct store_scripts *s, struct iovec name)
{
    const unsigned database = s->overlay.origins[s->overlay.store->selected];
    if (s->host.has_backlog == NULL || !s->host.has_backlog(s->host.ctx, database, name)) {
        return false;
    }
    speculation_fail_at(s, s->state.serves ? STORE_FAILURE_BUSY : STORE_FAILURE_BACKLOG,
                        store_key_slot(s->store, name));
    return true;
}

void effects_expire_due_cb(void *ctx, const struct key *key, struct iovec name)
{
    struct store_scripts *s = ctx;
    const struct store *store = s->overlay.store;
    const bool is_as_beneath = !keyspace_is_speculative(store, key);
    struct iovec argv[STORE_EXPIRY_OP_ARGS_MAX];
    const struct store_request step = store_overdue_op(argv, store->selected, name, key_type(key) == KEYSPACE_HASH);
    if (STORE_PLANT(STORE_PLANT_SPECULATION_NO_EXPIRY) || STORE_PLANT(STORE_PLANT_SPECULATION_UNCHECKED)) {
        return;
    }
    if (s->runs_plain) { /* the request is logged as it is, so no expiry ops can be added to it */
        s->state.spoiled = true;
        return;
    }
    for (unsigned n = 0; s->ended == NULL && is_due(store, name); n++) {
        struct reply_hash hash;
        reply_hash_init(&hash, NULL);
        if ((n == store_budgets()->backlog_steps && is_as_beneath && leave_to_host(s, name)) ||
            !overlay_run_expiry_op(&s->overlay, &step, &hash.reply)) {
            return;
        }
        effects_log(s, &step, hash.value);
        s->n_incidental++;
    }
}

/* --- Rehearsing --------------------------------------------------------------------------------------------------- */

static uint32_t replay(struct overlay *o, struct store_entry_reader *reader)
{
    uint32_t checksum = 0;
    while (store_entry_next_command(reader)) {
        const struct store_request *r = &reader->request;
        struct reply_hash hash;
        reply_hash_init(&hash, NULL);
        overlay_run(o, r->command, &(struct store_queued){r->argv, r->argc, r->database}, o->store->running.level,
                    &hash.reply);
        checksum = checksum_add(checksum, r->command, hash.value);
        (void)keyspace_should_continue(o->store, KEYSPACE_WORK_KEY);
    }
    return checksum;
}

uint32_t store_speculation_served_checksum(const struct store_scripts *s)
{
    assert(s->state.serves);
    return s->served_checksum;
}

bool store_speculation_verify(struct store_scripts *s, const struct store_prepared *batch, uint32_t checksum)
{
    const struct iovec effects = batch->effects;
    const struct entry_header header = entry_header_load(effects.iov_base);
    struct overlay *o = &s->overlay;
    const struct store_pause pause = o->store->local.pause;
    struct store_entry_reader reader;
    if (checksum == 0) {
        return true;
    }
    store_set_pause(o->store, &s->store->local.pause);
    store_entry_reader_init(&reader, effects.iov_base, effects.iov_len);
    overlay_begin(o, header.time_ms, header.level);
    const bool agrees = replay(o, &reader) == checksum;
    overlay_end(o);
    store_set_pause(o->store, &pause);
    s->store->local.stats.mismatches += !agrees && !reader.no_memory;
    store_entry_reader_fini(&reader);
    return agrees;
}
