/* The commands on sets, except those that combine several sets (set_algebra.c). */
#include "base/levels.h"
#include "store/value/set.h"

#include "store/commands/collections/collection.h"
#include "store/commands/collections/picks.h"
#include "store/commands/popped.h"
#include "store/plant.h"

/* --- Reading ------------------------------------------------------------------------------------------------------ */

void cmd_scard(struct store_call *call)
{
    struct value set;
    if (collection_read(call, call->argv[1], KEYSPACE_SET, &set)) {
        reply_integer(call, (int64_t)set.count);
    }
}

void cmd_sismember(struct store_call *call)
{
    struct value set;
    if (collection_read(call, call->argv[1], KEYSPACE_SET, &set)) {
        reply_integer(call, set_has(&set, call->argv[2]));
    }
}

void cmd_smismember(struct store_call *call)
{
    struct value set;
    if (!collection_read(call, call->argv[1], KEYSPACE_SET, &set)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        reply_integer(call, set_has(&set, call->argv[i]));
    }
}

static void reply_members(struct store_call *call, const struct value *set)
{
    struct cursor cursor;
    reply_set(call, set->count);
    for (bool more = value_at(set, 0, &cursor); more; more = cursor_next(&cursor)) {
        reply_bulk(call, cursor.element);
        if (!keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT)) {
            return;
        }
    }
}

void cmd_smembers(struct store_call *call)
{
    struct value set;
    if (collection_read(call, call->argv[1], KEYSPACE_SET, &set)) {
        reply_members(call, &set);
    }
}

static struct iovec scan_name(struct iovec member)
{
    return member;
}

static unsigned scan_reply(struct store_call *call, struct iovec member, bool name_only)
{
    (void)name_only;
    reply_bulk(call, member);
    return 1;
}

void cmd_sscan(struct store_call *call)
{
    static const struct collection_scan scan = {.type = KEYSPACE_SET, .name = scan_name, .reply = scan_reply};
    collection_scan(call, &scan);
}

/* --- Random members ----------------------------------------------------------------------------------------------- */

static void reply_ranked(struct store_call *call, const struct value *set, uint64_t rank)
{
    struct cursor cursor;
    (void)value_at(set, rank, &cursor);
    reply_bulk(call, cursor.element);
}

/* Replies `count` different random members, or all if there are fewer. */
static void reply_picked(struct store_call *call, const struct value *set, uint64_t count)
{
    struct picks picks;
    count = count < set->count ? count : set->count;
    if (!picks_init(&picks, set->count, count, keyspace_read_random(call->store))) {
        reply_error(call, "OOM not enough memory to pick that many members");
        return;
    }
    reply_array(call, count);
    for (; count > 0 && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); count--) {
        reply_ranked(call, set, picks_next(&picks));
    }
    picks_fini(&picks);
}

void cmd_srandmember(struct store_call *call)
{
    struct value set;
    int64_t count = 0;
    uint64_t random = keyspace_read_random(call->store);
    if (call->argc > 3) {
        reply_syntax_error(call);
        return;
    }
    if ((call->argc == 3 && !collection_count(call, call->argv[2], &count)) ||
        !collection_read(call, call->argv[1], KEYSPACE_SET, &set)) {
        return;
    }
    if (call->argc == 2 && set.count > 0) {
        reply_ranked(call, &set, picks_draw(&random, set.count));
    } else if (call->argc == 2) {
        reply_null(call);
    } else if (count == 0 || set.count == 0) {
        reply_array(call, 0);
    } else if (count > 0) {
        reply_picked(call, &set, (uint64_t)count);
    } else {
        reply_array(call, (size_t)-count);
        for (; count < 0 && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); count++) {
            reply_ranked(call, &set, picks_draw(&random, set.count));
        }
    }
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void cmd_sadd(struct store_call *call)
{
    struct value_change set;
    int64_t added = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_SET, &set)) {
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        added += set_add(&set, call->argv[i]);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&set, STORE_EVENT_SADD);
    reply_integer(call, added);
}

void cmd_srem(struct store_call *call)
{
    struct value_change set;
    int64_t removed = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_SET, &set)) {
        return;
    }
    for (unsigned i = 2; i < call->argc; i++) {
        removed += set_remove(&set, call->argv[i]);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&set, STORE_EVENT_SREM);
    reply_integer(call, removed);
}

void cmd_smove(struct store_call *call)
{
    const struct iovec from = call->argv[1], to = call->argv[2], member = call->argv[3];
    struct value_change source;
    struct value_change target;
    struct value old;
    if (keyspace_find(call->store, from) == NULL) {
        reply_integer(call, 0); /* as in Redis, `to` may be of any type */
        return;
    }
    if (!collection_read(call, to, KEYSPACE_SET, &old) || !collection_change(call, from, KEYSPACE_SET, &source)) {
        return;
    }
    if (arg_equal(from, to)) {
        reply_integer(call, set_has(&source.value, member));
        return;
    }
    const bool moved = set_remove(&source, member);
    value_change_end(&source, STORE_EVENT_SREM);
    if (moved && collection_change(call, to, KEYSPACE_SET, &target)) {
        (void)set_add(&target, member);
        value_change_end(&target, STORE_EVENT_SADD);
    }
    reply_integer(call, moved);
}

/* SPOP's random seed must be equal on every replica, and in a script's speculation, where revisions differ. So it
 * depends on the entry's time, the key and its members. A transaction may pop from several equal sets. */
static uint64_t pop_random(const struct store_call *call)
{
    const struct key *key = keyspace_find(call->store, call->argv[1]);
    const uint64_t sum = key != NULL && key_type(key) == KEYSPACE_SET ? value_sum(key) : 0;
    const uint64_t cursor = STORE_PLANT(STORE_PLANT_PICK_BY_ADDRESS) ? (uintptr_t)key : 0;
    uint64_t name = 0;
    if (call->level >= LEVEL_PICKS) {
        name = set_mark(call->argv[1]) * (2 * (uint64_t)keyspace_selected(call->store) + 1);
    }
    return store_time_ms(call->store) * UINT64_C(0x9e3779b97f4a7c15) ^ sum ^ name ^ cursor;
}

static void pop_one(struct store_call *call, struct value_change *set, uint64_t *random)
{
    struct cursor cursor;
    (void)value_at(&set->value, picks_draw(random, set->value.count), &cursor);
    reply_bulk(call, cursor.element);
    popped_add(call->store, cursor.element);
    value_remove(set, &cursor);
}

void cmd_spop(struct store_call *call)
{
    struct value_change set;
    int64_t count;
    uint64_t random = pop_random(call);
    if (call->argc > 3) {
        reply_syntax_error(call);
        return;
    }
    if (!collection_take_count(call, &count) || !collection_change(call, call->argv[1], KEYSPACE_SET, &set)) {
        return;
    }
    if (call->argc == 2 && set.value.count == 0) {
        reply_null(call);
        return;
    }
    popped_begin(call->store);
    uint64_t left = (uint64_t)count < set.value.count ? (uint64_t)count : set.value.count;
    if (call->argc == 3 && left == set.value.count) {
        reply_members(call, &set.value);
        value_remove_range(&set, 0, left);
        left = 0;
    } else if (call->argc == 3) {
        reply_set(call, left);
    }
    for (; left > 0; left--) {
        pop_one(call, &set, &random);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&set, STORE_EVENT_SPOP);
}
