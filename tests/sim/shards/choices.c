/* What the clients of workload.h send, and the checks of replies that the history can't make. */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/shards/sharded.h"

#define WINDOW_US 1000000u /* keys are replaced so often, which keeps their histories short */
#define MIXED_TAGS 3u      /* so that collections grow large */

static uint64_t below(const struct workload_client *client, uint64_t n)
{
    return sim_random_below(&client->sharded->workload.random, n);
}

static struct workload_call *add_call(struct workload_client *client, enum sim_op_kind kind, unsigned tag)
{
    struct sharded *s = client->sharded;
    struct workload_call *call = &client->calls[client->n_calls++];
    const struct sim_reply reply = call->command.request.reply; /* keeps its memory */
    struct sim_op *op = sim_history_add(&s->workload.history, s->world.now_us);

    assert(client->n_calls <= WORKLOAD_PIPELINE);
    *call = (struct workload_call){
        .command = {.request.reply = reply, .op = op}, .tag = tag, .token_floor = s->workload.tokens[tag]};
    op->kind = kind;
    op->client = client->number;
    op->database = client->database;
    if (client->is_routed && client->n_calls == 1 && kind != SIM_CAS) {
        client->process = client->owners[tag];
    }
    return call;
}

static void name_key(const struct workload_client *client, struct workload_call *call, const char *name)
{
    const struct sharded *s = client->sharded;
    const unsigned number = (unsigned)(s->world.now_us / WINDOW_US * 2 + below(client, 2));

    (void)snprintf(call->command.op->key, SIM_KEY_BYTES, "%.7s%.7s%u", s->tags.of[call->tag].text, name,
                   number % 100000);
}

static void give_value(struct sim_op *op)
{
    const int len = asprintf(&op->arg, "%c%" PRIu64, op->kind == SIM_APPEND ? ',' : 'v', op->id);

    assert(len > 0);
    op->arg_len = (size_t)len;
}

__attribute__((format(printf, 2, 3))) static void set_line(struct workload_call *call, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(call->line, sizeof call->line, format, args);
    va_end(args);
    call->command.request.argc = sim_command_words(call->command.request.argv, call->line);
}

static void complain(struct workload_client *client, const char *invariant, const struct workload_call *call)
{
    const struct sim_reply *reply = &call->command.request.reply;

    sim_world_violation(&client->sharded->world, invariant, "\"%s\" gives node %u's client %" PRId64 " \"%s\"",
                        call->line, call->command.op->node + 1, reply->values[reply->n - 1].integer,
                        sim_reply_bytes(reply, reply->n - 1));
}

/* --- Calls of a pipeline ------------------------------------------------------------------------------------------ */

static void add_register(struct workload_client *client, unsigned tag)
{
    static const enum sim_op_kind kinds[] = {SIM_GET,   SIM_GET, SIM_GET, SIM_SET,    SIM_SET,
                                             SIM_SETNX, SIM_DEL, SIM_DEL, SIM_GETSET, SIM_APPEND};
    struct workload_call *call = add_call(client, kinds[below(client, sizeof kinds / sizeof kinds[0])], tag);
    struct sim_op *op = call->command.op;

    name_key(client, call, client->database == DATABASE_FLUSHED ? "f" : "r");
    if (op->kind != SIM_GET && op->kind != SIM_DEL) {
        give_value(op);
    }
    call->is_script = below(client, 6) == 0;
    sim_command_build(&call->command, op);
}

/* Shows the order of a connection (trail.h). */
static void add_ordered(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, below(client, 2) == 0 ? SIM_GET : SIM_SET, tag);

    name_key(client, call, "o");
    if (call->command.op->kind == SIM_SET) {
        give_value(call->command.op);
    }
    sim_command_build(&call->command, call->command.op);
}

static void add_counter(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, below(client, 4) == 0 ? SIM_GET : SIM_INCRBY, tag);

    name_key(client, call, "c");
    call->command.op->delta = call->command.op->kind == SIM_INCRBY ? (int64_t)below(client, 3) + 1 : 0;
    sim_command_build(&call->command, call->command.op);
}

static void add_payment(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, below(client, 2) == 0 ? SIM_BALANCE : SIM_PAYMENT, tag);
    struct sim_op *op = call->command.op;

    name_key(client, call, "acc");
    op->from = (unsigned)below(client, SIM_ACCOUNTS);
    op->to = (op->from + 1) % SIM_ACCOUNTS;
    op->delta = (int64_t)below(client, 100);
    sim_command_build(&call->command, op);
}

static void lifetime_answered(struct workload_client *client, struct workload_call *call)
{
    struct sharded *s = client->sharded;
    struct sim_op *op = call->command.op;
    struct store *store = sharded_store_of(s, s->tags.of[call->tag].text);
    const unsigned place = (unsigned)below(client, WORKLOAD_LIFETIMES);
    const uint64_t true_ms = SIM_EPOCH_MS + s->world.now_us / 1000;
    const uint64_t deadline_ms =
        store != NULL ? store_key_deadline_ms(store, call->command.request.argv[1]) : UINT64_MAX;
    const uint64_t written_ms = deadline_ms != UINT64_MAX ? deadline_ms - op->ttl_ms : true_ms - op->ttl_ms;

    op->lag_us = true_ms > written_ms ? (true_ms - written_ms) * 1000 : 0;
    s->workload.lifetimes[place].op = op;
    s->workload.lifetimes[place].tag = call->tag;
}

static void add_lifetime(struct workload_client *client, unsigned tag)
{
    struct sharded *s = client->sharded;
    const unsigned place = (unsigned)below(client, WORKLOAD_LIFETIMES);
    const struct sim_op *written = below(client, 4) > 0 ? s->workload.lifetimes[place].op : NULL;
    struct workload_call *call = written != NULL ? add_call(client, SIM_TTL_GET, s->workload.lifetimes[place].tag)
                                                 : add_call(client, SIM_TTL_SET, tag);
    struct sim_op *op = call->command.op;

    if (written != NULL) {
        memcpy(op->key, written->key, sizeof op->key);
    } else {
        (void)snprintf(op->key, sizeof op->key, "%.7st%u", s->tags.of[tag].text, (unsigned)op->id);
        op->ttl_ms = 20 + below(client, 1000);
        give_value(op);
        call->answered = lifetime_answered;
    }
    sim_command_build(&call->command, op);
}

/* The token is the last value of the reply. Returns 0 if there is none. */
static uint64_t take_token(struct workload_client *client, const struct workload_call *call)
{
    const struct sim_reply *reply = &call->command.request.reply;
    const uint64_t token = (uint64_t)reply->values[reply->n - 1].integer;
    uint64_t *highest = &client->sharded->workload.tokens[call->tag];

    if (sim_reply_is_error(reply, "") || (token != 0 && token <= call->token_floor)) {
        complain(client, "tokens", call);
    }
    *highest = token > *highest ? token : *highest;
    return token;
}

static void lock_answered(struct workload_client *client, struct workload_call *call)
{
    (void)take_token(client, call);
}

static void add_lock(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, SIM_OTHER, tag);

    name_key(client, call, "l");
    set_line(call, "LOCK %s PX %u", call->command.op->key, 10 + (unsigned)below(client, 300));
    call->answered = lock_answered;
}

/* Lets one of the mixer's values grow by some 20 KB, so that it moves in pieces. */
static void add_growth(struct workload_client *client, unsigned tag)
{
    static const struct {
        char type;
        const char *words; /* of redis.call, with the key k and the new member m */
    } ways[] = {{'s', "'SADD',k,m"},
                {'z', "'ZADD',k,i%10,m"},
                {'h', "'HSET',k,m,i"},
                {'l', "'RPUSH',k,m"},
                {'x', "'XADD',k,'*',m,'1'"},
                {'b', "'APPEND',k,m"},
                {'j', "'JSON.MERGE',k,'$','{\"'..m..'\":1}'"}};
    struct workload_call *call = add_call(client, SIM_OTHER, tag % MIXED_TAGS);
    const uint64_t way = below(client, sizeof ways / sizeof ways[0]);

    set_line(call,
             "EVAL for\ti=1,50\tdo\tlocal\tk,m=KEYS[1],ARGV[1]..'-'..i..string.rep('.',400);redis.call(%s)\tend 1 "
             "%s" SIM_MIXER_PREFIX "%c0 %" PRIu64,
             ways[way].words, client->sharded->tags.of[call->tag].text, ways[way].type, call->command.op->id);
}

static void add_mixed(struct workload_client *client, unsigned tag)
{
    struct sharded *s = client->sharded;
    struct workload_call *call = add_call(client, SIM_OTHER, tag % MIXED_TAGS);
    struct sim_request *request = &call->command.request;
    char line[SIM_MIXER_LINE_BYTES];

    sim_mixer_draw(&s->workload.random, s->tags.of[call->tag].text, line);
    set_line(call, "%s", line);
    const struct store_command *command = store_command_find(request->argv[0].iov_base, request->argv[0].iov_len);
    if (command != NULL && (command->flags & COMMAND_BLOCKING) != 0) { /* in a transaction nothing blocks */
        request->n_queued = 1;
        request->queued_argc[0] = request->argc;
    }
}

static void add_message(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, SIM_OTHER, tag);

    set_line(call, "PUBLISH " LISTENERS_CHANNEL " %" PRIu64, call->command.op->id);
}

/* --- Jobs --------------------------------------------------------------------------------------------------------- */

static struct workload_call *add_job_call(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, SIM_OTHER, tag % MIXED_TAGS);

    (void)snprintf(call->command.op->key, SIM_KEY_BYTES, "%.7sjobs", client->sharded->tags.of[call->tag].text);
    return call;
}

static void add_push(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_job_call(client, tag);

    give_value(call->command.op);
    set_line(call, "RPUSH %s %s", call->command.op->key, call->command.op->arg);
}

static void pop_answered(struct workload_client *client, struct workload_call *call)
{
    call->command.op->integer = call->command.request.reply.n == 3;
    if (sim_reply_is_error(&call->command.request.reply, "")) {
        complain(client, "jobs", call);
    }
}

static void add_pop(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_job_call(client, tag);

    set_line(call, "BLPOP %s 0.2", call->command.op->key);
    call->answered = pop_answered;
}

void choices_check_jobs(struct sharded *s)
{
    const struct sim_history *history = &s->workload.history;
    int64_t missing = 0, doubtful = 0;
    struct sim_reply reply;
    char key[SIM_KEY_BYTES];

    for (size_t i = 0; i < history->n; i++) {
        const struct sim_op *op = history->ops[i];
        if (strstr(op->key, "}jobs") != NULL && op->arg != NULL) {
            missing += trail_of(&s->workload.trail, op)->rank != 0;
        } else if (strstr(op->key, "}jobs") != NULL) {
            missing -= op->state == SIM_OP_OK ? op->integer : 0;
            doubtful += op->state == SIM_OP_UNKNOWN;
        }
    }
    for (const struct tag *tag = s->tags.of; tag < s->tags.of + MIXED_TAGS; tag++) {
        (void)snprintf(key, sizeof key, "%.7sjobs", tag->text);
        sim_reply_init(&reply);
        store_read(sharded_store_of(s, tag->text), store_command_find("LLEN", 4),
                   (const struct iovec[]){arg_of("LLEN"), arg_of(key)}, 2, &reply.base);
        missing -= reply.values[0].integer;
        sim_reply_fini(&reply);
    }
    if (missing < 0 || missing > doubtful) {
        sim_world_violation(&s->world, "jobs", "%" PRId64 " jobs are missing, and %" PRId64 " pops are in doubt",
                            missing, doubtful);
    }
}

/* --- Dialogs ------------------------------------------------------------------------------------------------------ */

static void go_on_later(struct workload_client *client, const struct workload_call *call,
                        void (*goes_on)(struct workload_client *client))
{
    client->goes_on = goes_on;
    client->begun = call->command.op;
    client->tag = call->tag;
    client->pause_us = below(client, 4) == 0 ? below(client, 500000) : 0; /* long enough for a move */
}

static struct workload_call *add_guarded(struct workload_client *client, enum sim_op_kind kind)
{
    struct workload_call *call = add_call(client, kind, client->tag);
    struct sim_op *op = call->command.op;

    memcpy(op->key, client->begun->key, sizeof op->key);
    give_value(op);
    trail_of(&client->sharded->workload.trail, op)->guard_us = client->begun->return_us;
    return call;
}

static void add_exec(struct workload_client *client)
{
    struct workload_call *call = add_guarded(client, SIM_CAS);
    struct sim_op *op = call->command.op;

    client->process = client->connected;
    op->expect = client->begun->value != NULL ? strdup(client->begun->value) : NULL;
    op->expect_len = client->begun->value_len;
    sim_command_build(&call->command, op);
}

static void watch_answered(struct workload_client *client, struct workload_call *call)
{
    go_on_later(client, call, add_exec);
}

static void add_watch(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, SIM_GET, tag);

    name_key(client, call, "r");
    call->command.op->watches = true;
    sim_command_build(&call->command, call->command.op);
    call->answered = watch_answered;
}

static void add_filled(struct workload_client *client)
{
    struct workload_call *call = add_guarded(client, SIM_OTHER);

    set_line(call, "SET %s %s IFFILL %" PRIu64, call->command.op->key, call->command.op->arg, client->number_seen);
}

static void fill_answered(struct workload_client *client, struct workload_call *call)
{
    client->number_seen = take_token(client, call);
    if (client->number_seen != 0) {
        go_on_later(client, call, add_filled);
    }
}

static void add_fill(struct workload_client *client, unsigned tag)
{
    struct workload_call *call = add_call(client, SIM_OTHER, tag);

    name_key(client, call, SIM_MIXER_PREFIX); /* fills take revisions (sim_witness.h) */
    if (below(client, 2) == 0) {
        set_line(call, "GETFILL %s PX 200", call->command.op->key);
        call->answered = fill_answered;
    } else {
        set_line(call, below(client, 2) == 0 ? "DEL %s" : "SET %s changed", call->command.op->key);
    }
}

static void add_once(struct workload_client *client, unsigned tag)
{
    (below(client, 2) == 0 ? add_register : add_counter)(client, tag);
    client->calls[0].is_once = !sim_op_is_read(client->calls[0].command.op->kind);
}

/* --- Commands over all keys --------------------------------------------------------------------------------------- */

static void counted_answered(struct workload_client *client, struct workload_call *call)
{
    client->sharded->workload.n_counted += call->command.op->outcome == LIN_OK;
}

/* The reply is the number of keys, or an array of them. */
static void count_answered(struct workload_client *client, struct workload_call *call)
{
    if (call->command.request.reply.values[0].integer != client->sharded->tags.n) {
        complain(client, "all keys", call);
    }
}

static void add_scan(struct workload_client *client);

static void scan_answered(struct workload_client *client, struct workload_call *call)
{
    const struct sim_reply *reply = &call->command.request.reply;

    client->number_seen = reply->n >= 3 ? strtoull(sim_reply_bytes(reply, 1), NULL, 10) : 0;
    client->has_found = client->has_found || reply->n > 3;
    if (client->number_seen != 0) {
        go_on_later(client, call, add_scan);
    } else if (!client->has_found) {
        complain(client, "all keys", call);
    }
}

static void add_scan(struct workload_client *client)
{
    struct workload_call *call = add_call(client, SIM_OTHER, client->tag);

    set_line(call, "SCAN %" PRIu64 " MATCH %s* COUNT 2", client->number_seen, client->sharded->tags.of[call->tag].text);
    call->answered = scan_answered;
}

/* DATABASE_COUNTED gets one key for each tag. From then on, commands over all keys must find each of them once. */
static void add_count(struct workload_client *client, unsigned tag)
{
    struct sharded *s = client->sharded;

    if (s->workload.n_counted < s->tags.n) {
        struct workload_call *call = add_call(client, SIM_OTHER, s->workload.n_counted);
        set_line(call, "SET %s 1", s->tags.of[call->tag].text);
        call->answered = counted_answered;
    } else if (below(client, 8) > 0) {
        struct workload_call *call = add_call(client, SIM_OTHER, tag);
        set_line(call, below(client, 2) == 0 ? "DBSIZE" : "KEYS *");
        call->answered = count_answered;
    } else {
        client->number_seen = 0;
        client->has_found = false;
        client->tag = tag;
        add_scan(client);
    }
}

/* --- Choosing ----------------------------------------------------------------------------------------------------- */

/* Often the tag whose slot was moved last. */
static unsigned choose_tag(const struct workload_client *client)
{
    const struct sharded *s = client->sharded;

    return below(client, 3) == 0 ? s->op.last_tag : (unsigned)below(client, s->tags.n);
}

static void add_pipeline(struct workload_client *client, unsigned first_tag)
{
    static void (*const adders[])(struct workload_client * client, unsigned tag) = {
        add_register, add_register, add_register, add_ordered, add_ordered, add_ordered, add_counter,
        add_payment,  add_lifetime, add_lock,     add_mixed,   add_mixed,   add_mixed,   add_message};
    const uint64_t n = 1 + below(client, WORKLOAD_PIPELINE);
    const uint64_t n_adders = client->database == DATABASE_USUAL ? sizeof adders / sizeof adders[0] : 1;

    for (unsigned tag = first_tag; client->n_calls < n;) {
        adders[below(client, n_adders)](client, tag);
        tag = choose_tag(client);
        tag = client->is_routed && client->owners[tag] != client->process ? first_tag : tag;
    }
}

void choices_make(struct workload_client *client)
{
    static void (*const dialogs[])(struct workload_client * client, unsigned tag) = {
        add_once, add_once, add_watch, add_fill, add_fill, add_push, add_pop};
    struct sharded *s = client->sharded;
    void (*goes_on)(struct workload_client * client) = client->goes_on;
    const unsigned tag = choose_tag(client);

    client->goes_on = NULL;
    if (client->is_routed && below(client, 10) == 0) { /* it asks a follower as well */
        client->owners[tag] += (unsigned)below(client, s->n_nodes) - client->owners[tag] % s->n_nodes;
    }
    if (goes_on != NULL) {
        goes_on(client);
    } else if (client->database == DATABASE_COUNTED) {
        add_count(client, tag);
    } else if (client->database == DATABASE_USUAL && s->workload.growths > 0 && below(client, 4) == 0) {
        s->workload.growths--;
        add_growth(client, tag);
    } else if (client->database == DATABASE_USUAL && below(client, 3) == 0) {
        dialogs[below(client, sizeof dialogs / sizeof dialogs[0])](client, tag);
    } else if (client->database == DATABASE_FLUSHED && !client->is_routed &&
               sim_random_chance(&s->workload.random, s->workload.flush_ppm)) {
        set_line(add_call(client, SIM_FLUSH, tag), "FLUSHDB");
    } else {
        add_pipeline(client, tag);
    }
}

void choices_read_again(struct workload_client *client, const struct sim_op *earlier)
{
    const struct tags *tags = &client->sharded->tags;
    const unsigned tag = key_slot(earlier->key, strlen(earlier->key)) * tags->n / KEY_SLOTS;

    client->database = earlier->database;
    struct workload_call *call = add_call(client, SIM_GET, tag);
    memcpy(call->command.op->key, earlier->key, SIM_KEY_BYTES);
    sim_command_build(&call->command, call->command.op);
}
