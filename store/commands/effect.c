/* Implements store/effect.h: describes a change of a key as a command. Most commands can be replayed as they are. The
 * others are rewritten to a command that does the same to this key alone. */
#include "store/effect.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/commands/call.h"
#include "store/commands/popped.h"
#include "store/commands/streams/add.h"
#include "store/entry/allocate.h"
#include "store/keyspace/plain.h"
#include "store/keyspace/state.h"
#include "store/rdb/save.h"
#include "store/value/stream/stream.h"

/* For a longer string than this, the effect contains only the part that has changed. */
#define PART_BYTES_MIN ((size_t)1024)

enum form {
    FORM_WHOLE,  /* RESTORE with the whole value, which is new. The default for events without a rule */
    FORM_ANEW,   /* RESTORE with the whole value, although only a part of it has changed */
    FORM_FIELDS, /* HDEL of the fields that HGETDEL has removed */
    FORM_POPPED, /* SREM of the members that SPOP has removed */
    FORM_NONE,
    FORM_DEADLINE, /* PEXPIREAT or PERSIST */
    FORM_PUSH,     /* a push of the element that the list has gained */
    FORM_POP,      /* pops a number of elements from one end */
    FORM_MEMBER,   /* SREM or SADD of the member that SMOVE has moved */
    FORM_ENTRY,    /* XADD of the new entry, with its id */
    FORM_TRIM,
    FORM_DELETED, /* XDEL of the entries that were removed */
    FORM_PART     /* SETRANGE with what was written */
};

/* How each event is described. `as_it_is` lists the commands that can be replayed unchanged, each between spaces. */
static const struct rule {
    const char *as_it_is;
    enum form form; /* how any other command is rewritten */
} rules[] = {
    [STORE_EVENT_EXPIRE] = {"", FORM_DEADLINE},
    [STORE_EVENT_PERSIST] = {"", FORM_DEADLINE},
    [STORE_EVENT_HSET] = {" hset hmset hsetnx ", FORM_ANEW},
    [STORE_EVENT_HDEL] = {" hdel ", FORM_FIELDS},
    [STORE_EVENT_HEXPIRE] = {"", FORM_ANEW},
    [STORE_EVENT_HEXPIRED] = {"", FORM_ANEW},
    [STORE_EVENT_HPERSIST] = {"", FORM_ANEW},
    [STORE_EVENT_SPOP] = {"", FORM_POPPED},
    [STORE_EVENT_HINCRBY] = {" hincrby ", FORM_WHOLE},
    [STORE_EVENT_HINCRBYFLOAT] = {" hincrbyfloat ", FORM_WHOLE},
    [STORE_EVENT_LPUSH] = {" lpush lpushx ", FORM_PUSH},
    [STORE_EVENT_RPUSH] = {" rpush rpushx ", FORM_PUSH},
    [STORE_EVENT_LPOP] = {" lpop ", FORM_POP},
    [STORE_EVENT_RPOP] = {" rpop ", FORM_POP},
    [STORE_EVENT_LINSERT] = {" linsert ", FORM_WHOLE},
    [STORE_EVENT_LSET] = {" lset ", FORM_WHOLE},
    [STORE_EVENT_LTRIM] = {" ltrim ", FORM_WHOLE},
    [STORE_EVENT_LREM] = {" lrem ", FORM_WHOLE},
    [STORE_EVENT_SADD] = {" sadd ", FORM_MEMBER},
    [STORE_EVENT_SREM] = {" srem ", FORM_MEMBER},
    [STORE_EVENT_ZADD] = {" zadd geoadd ", FORM_WHOLE},
    [STORE_EVENT_ZINCR] = {" zadd zincrby ", FORM_WHOLE},
    [STORE_EVENT_ZREM] = {" zrem ", FORM_WHOLE},
    [STORE_EVENT_ZREMRANGEBYRANK] = {" zremrangebyrank ", FORM_WHOLE},
    [STORE_EVENT_ZREMRANGEBYSCORE] = {" zremrangebyscore ", FORM_WHOLE},
    [STORE_EVENT_ZREMRANGEBYLEX] = {" zremrangebylex ", FORM_WHOLE},
    [STORE_EVENT_ZPOPMIN] = {" zpopmin ", FORM_POP},
    [STORE_EVENT_ZPOPMAX] = {" zpopmax ", FORM_POP},
    [STORE_EVENT_XADD] = {"", FORM_ENTRY},
    [STORE_EVENT_XTRIM] = {"", FORM_TRIM},
    [STORE_EVENT_XDEL] = {" xdel ", FORM_DELETED},
    [STORE_EVENT_XSETID] = {" xsetid ", FORM_WHOLE},
    [STORE_EVENT_XGROUP_CREATE] = {" xgroup ", FORM_WHOLE},
    [STORE_EVENT_XGROUP_SETID] = {" xgroup ", FORM_WHOLE},
    [STORE_EVENT_XGROUP_DESTROY] = {" xgroup ", FORM_WHOLE},
    [STORE_EVENT_XGROUP_CREATECONSUMER] = {" xgroup ", FORM_WHOLE},
    [STORE_EVENT_XGROUP_DELCONSUMER] = {" xgroup ", FORM_WHOLE},
    [STORE_EVENT_BF_RESERVE] = {" bf.reserve ", FORM_WHOLE},
    [STORE_EVENT_BF_ADD] = {" bf.add bf.madd bf.insert ", FORM_WHOLE},
    [STORE_EVENT_BF_LOADCHUNK] = {" bf.loadchunk ", FORM_WHOLE},
    [STORE_EVENT_JSON_SET] = {" json.set ", FORM_WHOLE},
    [STORE_EVENT_JSON_MSET] = {" json.set ", FORM_WHOLE},
    [STORE_EVENT_JSON_MERGE] = {" json.merge ", FORM_WHOLE},
    [STORE_EVENT_JSON_DEL] = {" json.del json.forget ", FORM_WHOLE},
    [STORE_EVENT_JSON_CLEAR] = {" json.clear ", FORM_WHOLE},
    [STORE_EVENT_JSON_TOGGLE] = {" json.toggle ", FORM_WHOLE},
    [STORE_EVENT_JSON_NUMINCRBY] = {" json.numincrby ", FORM_WHOLE},
    [STORE_EVENT_JSON_NUMMULTBY] = {" json.nummultby ", FORM_WHOLE},
    [STORE_EVENT_JSON_NUMPOWBY] = {" json.numpowby ", FORM_WHOLE},
    [STORE_EVENT_JSON_STRAPPEND] = {" json.strappend ", FORM_WHOLE},
    [STORE_EVENT_JSON_ARRAPPEND] = {" json.arrappend ", FORM_WHOLE},
    [STORE_EVENT_JSON_ARRINSERT] = {" json.arrinsert ", FORM_WHOLE},
    [STORE_EVENT_JSON_ARRPOP] = {" json.arrpop ", FORM_WHOLE},
    [STORE_EVENT_JSON_ARRTRIM] = {" json.arrtrim ", FORM_WHOLE},
    /* Deliveries to consumers depend on the clock. They are left out, as in keyspace notifications. */
    [STORE_EVENT_XREADGROUP] = {"", FORM_NONE},
    [STORE_EVENT_XACK] = {"", FORM_NONE},
    [STORE_EVENT_XCLAIM] = {"", FORM_NONE},
    [STORE_EVENT_XNACK] = {"", FORM_NONE},
    [STORE_EVENT_XIDMP] = {"", FORM_NONE},
    [STORE_EVENT_XSEEN] = {"", FORM_NONE},
    /* These forms are for strings that are too long to be sent whole with each change. */
    [STORE_EVENT_APPEND] = {"", FORM_PART},
    [STORE_EVENT_SETRANGE] = {"", FORM_PART},
    [STORE_EVENT_SETBIT] = {" bitfield ", FORM_PART},
};

static void add(struct store_effect *effect, struct iovec word)
{
    effect->head[effect->n_head++] = word;
}

static void add_text(struct store_effect *effect, const char *text)
{
    add(effect, (struct iovec){.iov_base = (void *)(uintptr_t)text, .iov_len = strlen(text)});
}

/* Adds a number as an argument. Its text is stored in effect->numbers[i]. */
static void add_number(struct store_effect *effect, unsigned i, uint64_t number)
{
    (void)snprintf(effect->numbers[i], sizeof effect->numbers[i], "%" PRIu64, number);
    add_text(effect, effect->numbers[i]);
}

/* True if the command is among `names`. For a subcommand, its container's name counts. */
static bool is_among(const char *names, const struct store_command *command)
{
    char name[32];
    (void)snprintf(name, sizeof name, " %.*s ", (int)strcspn(command->name, "|"), command->name);
    return strstr(names, name) != NULL;
}

/* --- Forms -------------------------------------------------------------------------------------------------------- */

struct payload {
    uint8_t *bytes;
    size_t len;
};

static void put_cb(void *ctx, const void *data, size_t len)
{
    struct payload *payload = ctx;
    memcpy(payload->bytes + payload->len, data, len);
    payload->len += len;
}

/* Serializes the value as DUMP does. Returns an empty payload if it would exceed `bytes_max`. The size is measured
 * first, since a sparse Bloom filter is much larger when serialized than in memory. */
static struct payload dump(struct store *store, const struct key *key, size_t bytes_max)
{
    struct payload payload = {0};
    struct rdb_writer measure = {0}, writer = {.put = put_cb, .ctx = &payload};
    uint8_t footer[RDB_FOOTER_BYTES];
    (void)rdb_save(store, key, &measure);
    if (measure.len > bytes_max) {
        return payload;
    }
    payload.bytes = must_malloc(measure.len + sizeof footer);
    (void)rdb_save(store, key, &writer);
    rdb_write_end(&writer);
    rdb_footer(footer, writer.version, writer.crc);
    put_cb(&payload, footer, sizeof footer);
    return payload;
}

static void write_whole(const struct store_change *change, size_t bytes_max, struct store_effect *effect)
{
    struct store *store = change->store;
    const struct store_pause pause = store->local.pause;
    const uint64_t work = store->local.work;
    if (!rdb_has_type(key_type(change->key))) {
        effect->kind = STORE_EFFECT_NONE;
        return;
    }
    if (key_value_bytes(change->key) > bytes_max) {
        effect->kind = STORE_EFFECT_TOO_LARGE;
        return;
    }
    if (!rdb_saves(store, change->key)) {
        effect->kind = STORE_EFFECT_NONE;
        return;
    }
    store->local.pause.ask = NULL; /* don't pause in the middle of a change; the dump is short */
    const struct payload payload =
        dump(store, change->key, key_type(change->key) == KEYSPACE_BLOOM ? bytes_max : SIZE_MAX);
    store->local.pause = pause;
    if (!store->running.given_up) { /* count the dump's work, so that the next change may pause */
        store->local.work = work + payload.len;
    }
    if (payload.bytes == NULL) {
        effect->kind = STORE_EFFECT_TOO_LARGE;
        return;
    }
    effect->payload = payload.bytes;
    add_text(effect, "RESTORE");
    add(effect, change->name);
    add_number(effect, 0, change->expires ? change->deadline_ms : 0);
    add(effect, (struct iovec){.iov_base = payload.bytes, .iov_len = payload.len});
    add_text(effect, "REPLACE");
    if (change->expires) {
        add_text(effect, "ABSTTL");
    }
}

/* Describes an LMOVE or RPOPLPUSH from a list to itself, which is a single change. */
static void write_rotation(const struct store_call *call, struct store_effect *effect)
{
    add_text(effect, "LMOVE");
    add(effect, call->argv[1]);
    add(effect, call->argv[2]);
    if (store_command_has(call->command, TRAIT_NAMES_ENDS)) {
        add(effect, call->argv[3]);
        add(effect, call->argv[4]);
    } else {
        add_text(effect, "RIGHT");
        add_text(effect, "LEFT");
    }
}

static void write_push(const struct store_change *change, const struct store_call *call, struct store_effect *effect)
{
    const bool head = change->event == STORE_EVENT_LPUSH;
    struct value list;
    struct cursor cursor;
    if (arg_equal(call->argv[1], call->argv[2])) {
        write_rotation(call, effect);
        return;
    }
    value_open(&list, change->key, KEYSPACE_LIST);
    (void)value_at(&list, head ? 0 : list.count - 1, &cursor);
    add_text(effect, head ? "LPUSH" : "RPUSH");
    add(effect, change->name);
    add(effect, cursor.element);
}

/* LMPOP, ZMPOP and their like may have a count after the keys and the end: [timeout] n key... LEFT [COUNT count]. */
static bool has_count(const struct store_call *call)
{
    const unsigned at = store_command_has(call->command, TRAIT_BLOCKING_POP) ? 2 : 1;
    int64_t n;
    return store_command_has(call->command, TRAIT_MULTI_POP) && arg_integer(call->argv[at], &n) &&
           (int64_t)call->argc > at + n + 2;
}

/* Describes a pop. Without a count (has_count), the command has taken one element. */
static void write_pop(const struct store_change *change, const struct store_call *call, struct store_effect *effect)
{
    const bool counts = has_count(call);
    add_text(effect, store_event_name(change->event));
    add(effect, change->name);
    if (counts) {
        add(effect, call->argv[call->argc - 1]);
    }
}

static void write_popped(const struct store_change *change, const char *command, struct store_effect *effect)
{
    struct iovec *members = popped_members(change->store, &effect->n_tail);
    effect->payload = members;
    effect->tail = members;
    if (members == NULL) {
        effect->kind = STORE_EFFECT_TOO_LARGE;
        return;
    }
    add_text(effect, command);
    add(effect, change->name);
}

static void write_length(struct store_effect *effect, const struct value *stream)
{
    add_text(effect, "MAXLEN");
    add_text(effect, "=");
    add_number(effect, 1, stream_length(stream));
}

static void write_entry(const struct store_change *change, const struct store_call *call, struct store_effect *effect)
{
    struct value stream;
    struct stream_head head;
    const struct stream_addition_layout layout = stream_addition_layout(call->argv, call->argc);
    value_open(&stream, change->key, KEYSPACE_STREAM);
    stream_head_read(&stream, &head);
    add_text(effect, "XADD");
    add(effect, change->name);
    if (layout.trims) {
        write_length(effect, &stream);
    }
    (void)snprintf(effect->numbers[0], sizeof effect->numbers[0], "%" PRIu64 "-%" PRIu64, head.last.ms, head.last.seq);
    add_text(effect, effect->numbers[0]);
    effect->tail = call->argv + layout.id + 1;
    effect->n_tail = call->argc - layout.id - 1;
}

static void write_trim(const struct store_change *change, struct store_effect *effect)
{
    struct value stream;
    if (popped_any(change->store)) { /* trimming with ACKED has skipped entries, so the removed ids must be listed */
        write_popped(change, "XDEL", effect);
        return;
    }
    value_open(&stream, change->key, KEYSPACE_STREAM);
    add_text(effect, "XTRIM");
    add(effect, change->name);
    write_length(effect, &stream);
}

static void write_deadline(const struct store_change *change, struct store_effect *effect)
{
    add_text(effect, change->expires ? "PEXPIREAT" : "PERSIST");
    add(effect, change->name);
    if (change->expires) {
        add_number(effect, 0, change->deadline_ms);
    }
}

static void write_part(const struct store_change *change, size_t bytes_max, struct store_effect *effect)
{
    const struct store *store = change->store;
    if (store->running.written_len == 0) {
        write_whole(change, bytes_max, effect);
        return;
    }
    add_text(effect, "SETRANGE");
    add(effect, change->name);
    add_number(effect, 0, store->running.written_at);
    add(effect, (struct iovec){.iov_base = (char *)key_value(change->key).iov_base + store->running.written_at,
                               .iov_len = store->running.written_len});
}

/* --- Which one ---------------------------------------------------------------------------------------------------- */

static bool is_small(const struct store_effect *effect, size_t bytes_max)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < effect->n_head; i++) {
        bytes += effect->head[i].iov_len;
    }
    for (unsigned i = 0; i < effect->n_tail && bytes <= bytes_max; i++) {
        bytes += effect->tail[i].iov_len + 16;
    }
    return bytes <= bytes_max;
}

static const struct rule *rule_of(const struct store_change *change)
{
    static const struct rule other = {"", FORM_WHOLE};
    const bool found = (size_t)change->event < sizeof rules / sizeof rules[0] && rules[change->event].as_it_is != NULL;
    return found ? &rules[change->event] : &other;
}

/* True if the change leaves a part of the string as it was. */
static bool changes_part(const struct store_change *change)
{
    const struct store *store = change->store;
    const enum form form = rule_of(change)->form;
    return (form == FORM_DEADLINE && store->running.call != NULL) ||
           (form == FORM_PART && store->running.written_len > 0 &&
            store->running.written_len < key_value(change->key).iov_len);
}

static void write_command(const struct store_change *change, size_t value_bytes_max, size_t bytes_max,
                          struct store_effect *effect)
{
    const struct store_call *call = change->store->running.call;
    const struct rule *rule = rule_of(change);
    if (call != NULL && (key_type(change->key) == KEYSPACE_LEDGER || is_among(rule->as_it_is, call->command))) {
        effect->tail = call->argv;
        effect->n_tail = call->argc;
        return;
    }
    switch (call != NULL || rule->form == FORM_ANEW ? rule->form : FORM_WHOLE) {
    case FORM_WHOLE:
        write_whole(change, bytes_max, effect);
        break;
    case FORM_ANEW:
        write_whole(change, value_bytes_max, effect);
        break;
    case FORM_FIELDS: /* the fields follow "HGETDEL key FIELDS n" */
        add_text(effect, "HDEL");
        add(effect, change->name);
        effect->tail = call->argv + 4;
        effect->n_tail = call->argc - 4;
        break;
    case FORM_POPPED:
        write_popped(change, "SREM", effect);
        break;
    case FORM_DELETED:
        write_popped(change, "XDEL", effect);
        break;
    case FORM_NONE:
        effect->kind = STORE_EFFECT_NONE;
        break;
    case FORM_DEADLINE:
        write_deadline(change, effect);
        break;
    case FORM_PUSH:
        write_push(change, call, effect);
        break;
    case FORM_POP:
        write_pop(change, call, effect);
        break;
    case FORM_MEMBER:
        add_text(effect, store_event_name(change->event));
        add(effect, change->name);
        add(effect, call->argv[3]);
        break;
    case FORM_ENTRY:
        write_entry(change, call, effect);
        break;
    case FORM_TRIM:
        write_trim(change, effect);
        break;
    case FORM_PART:
        write_part(change, bytes_max, effect);
        break;
    }
}

/* Describes FLUSHALL, FLUSHDB or SWAPDB. SWAPDB comes as two changes, of which the first gets the command. */
static void write_dataset_change(const struct store_change *change, struct store_effect *effect)
{
    const struct store_call *call = change->store->running.call;
    int64_t database;
    if (change->event == STORE_EVENT_FLUSH) {
        effect->kind = STORE_EFFECT_COMMAND;
        add_text(effect, change->database == STORE_DATABASES ? "FLUSHALL" : "FLUSHDB");
    } else if (change->event == STORE_EVENT_SWAP && call != NULL && call->argc == 3 &&
               arg_integer(call->argv[1], &database) && database == (int64_t)change->database) {
        effect->kind = STORE_EFFECT_COMMAND;
        effect->tail = call->argv;
        effect->n_tail = call->argc;
    }
}

void store_effect_of(const struct store_change *change, size_t value_bytes_max, size_t bytes_max,
                     struct store_effect *effect)
{
    effect->kind = STORE_EFFECT_NONE;
    effect->payload = NULL;
    effect->n_head = 0;
    effect->n_tail = 0;
    if (change->key == NULL) {
        write_dataset_change(change, effect);
        return;
    }
    if (key_type(change->key) == KEYSPACE_STRING) {
        const size_t len = key_value_bytes(change->key);
        if (len <= value_bytes_max && (len <= PART_BYTES_MIN || !changes_part(change))) {
            const struct plain plain = plain_open(change->store, change->key);
            effect->kind = STORE_EFFECT_VALUE;
            effect->value = plain.bytes;
            effect->payload = plain.copy;
            return;
        }
    }
    effect->kind = STORE_EFFECT_COMMAND;
    write_command(change, value_bytes_max, bytes_max, effect);
    if (effect->kind == STORE_EFFECT_COMMAND && !is_small(effect, bytes_max)) {
        effect->kind = STORE_EFFECT_TOO_LARGE;
    }
}

void store_effect_fini(struct store_effect *effect)
{
    free(effect->payload);
}
