/* LEDGER.IMPORT: builds a ledger in batches. Until it is committed, it is protected and unusable. */
#include <inttypes.h>

#include "base/levels.h"
#include "store/commands/ledger/import_record.h"
#include "store/commands/ledger/text.h"

#define WORK_RECORD ((uint64_t)64 * KEYSPACE_WORK_KEY)

struct import_call {
    struct store_call *call;
    struct value_change ledger;
    struct ledger_head head;
    unsigned at;    /* index of the argument that names the step */
    uint64_t token; /* 0 if no token was given */
};

static bool is_importing(const struct import_call *step)
{
    return (step->head.flags & LEDGER_IMPORTING) != 0;
}

static void succeed(struct import_call *step)
{
    value_change_end(&step->ledger, STORE_EVENT_LEDGER);
    reply_ok(step->call);
}

static void discard(struct import_call *step)
{
    struct store *store = step->call->store;
    value_change_end(&step->ledger, STORE_EVENT_LEDGER);
    keyspace_delete(store, keyspace_find(store, step->call->argv[1]), STORE_EVENT_DEL);
}

static void reply_no_import(struct store_call *call)
{
    reply_error(call, "NOLEDGER no import into this key is under way");
}

static void begin(struct import_call *step)
{
    struct store_call *call = step->call;
    if (step->ledger.value.count == 0) {
        step->head.flags = LEDGER_CONFIGURED | LEDGER_IMPORTING | (call->level >= LEVEL_CHAIN ? LEDGER_EXTENDED : 0u);
        step->head.token = step->token;
        ledger_head_write(&step->ledger, &step->head);
        succeed(step);
    } else if (!is_importing(step)) {
        reply_error(call, "BUSYKEY the key holds a ledger: import into another key");
    } else if (step->head.batches > 0 || step->head.token != step->token) {
        reply_error(call, "BUSYKEY an import into this key is under way: end it with LEDGER.IMPORT key ABORT");
    } else {
        reply_ok(call);
    }
}

static void add_records(struct import_call *step)
{
    struct store_call *call = step->call;
    char text[IMPORT_ERROR_BYTES];
    struct ledger_import import;
    import_begin(&import, &step->ledger);
    import.has_terms = call->level >= LEVEL_TERMS;
    for (unsigned at = step->at + 2, number = 1; at < call->argc; number++) {
        const char *error = "it must begin with the number of its fields, at most 64, which follow with their values";
        int64_t n = 0;
        if (arg_integer(call->argv[at++], &n) && n > 0 && n <= IMPORT_FIELDS_MAX && 2 * n <= call->argc - at) {
            error = import_record_add(&import, call->argv + at, (unsigned)n, text);
        }
        if (error != NULL) {
            discard(step);
            reply_error(call, "ERR record %u: %s; nothing was imported", number, error);
            return;
        }
        at += 2 * (unsigned)n;
        (void)keyspace_should_continue(call->store, WORK_RECORD);
    }
    import_end(&import);
    succeed(step);
}

static void add(struct import_call *step)
{
    struct store_call *call = step->call;
    uint64_t sequence;
    if (!ledger_number_parse(call, call->argv[step->at + 1], (struct ledger_range){"the sequence number", 1, INT64_MAX},
                             &sequence)) {
        return;
    }
    if (!is_importing(step)) {
        reply_no_import(call);
    } else if (sequence <= step->head.batches) {
        reply_ok(call);
    } else if (sequence > step->head.batches + 1) {
        reply_error(call, "ERR the next sequence number is %" PRIu64, step->head.batches + 1);
    } else {
        add_records(step);
    }
}

static void commit(struct import_call *step)
{
    struct store_call *call = step->call;
    struct iovec subject = {0};
    if (!is_importing(step) && step->head.batches == 0) {
        reply_no_import(call);
        return;
    }
    const char *error = is_importing(step) ? import_commit(&step->ledger, &subject) : NULL;
    if (error == NULL) {
        succeed(step);
        return;
    }
    reply_error(call, "ERR %s%s%.*s; nothing was imported", error, subject.iov_len > 0 ? ": " : "",
                (int)subject.iov_len, (const char *)subject.iov_base);
    discard(step);
}

static void cancel(struct import_call *step)
{
    if (is_importing(step)) {
        discard(step);
    } else if (step->ledger.value.count > 0) {
        reply_no_import(step->call);
        return;
    }
    reply_ok(step->call);
}

void cmd_ledger_import(struct store_call *call)
{
    enum { BEGIN, ADD, COMMIT, ABORT, STEPS };
    static const char *const words[STEPS] = {"BEGIN", "ADD", "COMMIT", "ABORT"};
    static void (*const steps[STEPS])(struct import_call * step) = {begin, add, commit, cancel};
    const bool has_token = call->level >= LEVEL_CHAIN && call->argc > 4 && arg_is(call->argv[2], "TOKEN");
    struct import_call step = {.call = call, .at = has_token ? 4 : 2};
    const unsigned which = ledger_keyword_find(call->argv[step.at], words, STEPS);
    const struct key *key = keyspace_find(call->store, call->argv[1]);
    if (has_token &&
        !ledger_number_parse(call, call->argv[3], (struct ledger_range){"TOKEN", 1, LEDGER_NEVER_MS}, &step.token)) {
        return;
    }
    if (which == STEPS || (which == ADD ? call->argc < step.at + 3 : call->argc > step.at + 1)) {
        reply_syntax_error(call);
    } else if (which == BEGIN && key != NULL && key_type(key) != KEYSPACE_LEDGER) {
        reply_error(call, "BUSYKEY the key exists: delete it, or import into another key");
    } else if (collection_change(call, call->argv[1], KEYSPACE_LEDGER, &step.ledger)) {
        ledger_head_read(&step.ledger.value, &step.head);
        if (step.ledger.value.count > 0 && step.token != step.head.token && which != BEGIN &&
            (has_token || which != ABORT)) {
            reply_error(call, "NOLEDGER another import has taken this key");
        } else {
            steps[which](&step);
        }
    }
}
