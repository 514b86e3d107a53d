/* Streams: removing entries, by their age (XTRIM) or by their ids (XDEL, XDELEX and XACKDEL). */
#include "store/commands/streams/remove.h"

#include <inttypes.h>
#include <string.h>

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/popped.h"
#include "store/commands/streams/text.h"
#include "store/commands/ledger/text.h"
#include "store/keyspace/state.h"
#include "store/value/ledger/ledger_retention.h"
#include "store/value/stream/stream_group.h"

/* Parses KEEPREF, DELREF or ACKED. Returns false if `word` is none of them, or one was given before. */
static bool parse_references(const struct store_call *call, struct iovec word, enum stream_references *references)
{
    if (call->level < LEVEL_STREAMS || *references != REFERENCES_DEFAULT) {
        return false;
    }
    *references = arg_is(word, "KEEPREF")  ? REFERENCES_KEEP
                  : arg_is(word, "DELREF") ? REFERENCES_DELETE
                  : arg_is(word, "ACKED")  ? REFERENCES_ACKED
                                           : REFERENCES_DEFAULT;
    return *references != REFERENCES_DEFAULT;
}

/* Applies DELREF or ACKED to the consumer groups' references to an entry. Returns false if the entry must stay. */
static bool handle_references(struct value_change *stream, enum stream_references references, struct stream_id id)
{
    if (references == REFERENCES_DELETE) {
        stream_unreference(stream, id);
    }
    return references != REFERENCES_ACKED || !stream_is_referenced(stream, id);
}

/* The most entries that one command may pass to handle_references, which searches every consumer group. */
static uint64_t handled_max(const struct value *stream, enum stream_references references)
{
    const uint64_t groups = references >= REFERENCES_DELETE ? stream_count(stream, STREAM_GROUP, 0) : 0;
    return groups == 0 ? UINT64_MAX : groups < STREAM_LOOKUPS_MAX ? STREAM_LOOKUPS_MAX / groups : 1;
}

/* Removes an entry, and records its id for observers. Returns false if there is no such entry. */
static bool remove_entry(struct value_change *stream, struct stream_id id)
{
    char text[STREAM_ID_TEXT_BYTES];
    struct cursor cursor;
    if (!stream_seek(&stream->value, id, &cursor)) {
        return false;
    }
    value_remove(stream, &cursor);
    popped_add(stream->store, stream_id_format(id, text));
    return true;
}

/* --- Trimming ----------------------------------------------------------------------------------------------------- */

/* Parses MAXLEN or MINID at argv[*at], and moves *at to its last argument. Returns false after replying an error. */
static bool parse_trim(struct store_call *call, unsigned *at, struct trim *trim)
{
    const enum trim_by by = arg_is(call->argv[*at], "MAXLEN") ? TRIM_LENGTH : TRIM_ID;
    int64_t length;
    if (trim->by != TRIM_NONE && trim->by != by) {
        reply_error(call, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
        return false;
    }
    trim->by = by;
    trim->about = false;
    const struct iovec next = call->argv[*at + 1];
    if (*at + 2 < call->argc && next.iov_len == 1 && memchr("~=", *(const char *)next.iov_base, 2) != NULL) {
        trim->about = *(const char *)next.iov_base == '~';
        ++*at;
    }
    const struct iovec threshold = call->argv[++*at];
    if (by == TRIM_ID) {
        if (!stream_id_parse(threshold, 0, &trim->id, NULL)) {
            stream_reply_invalid_id(call);
            return false;
        }
        return true;
    }
    if (!arg_integer(threshold, &length)) {
        reply_not_integer(call);
        return false;
    }
    if (length < 0) {
        reply_error(call, "ERR The MAXLEN argument must be >= 0.");
        return false;
    }
    trim->length = (uint64_t)length;
    return true;
}

static bool parse_limit(struct store_call *call, struct iovec arg, struct trim *trim)
{
    int64_t limit;
    if (!arg_integer(arg, &limit)) {
        reply_not_integer(call);
        return false;
    }
    if (limit < 0) {
        reply_error(call, "ERR The LIMIT argument must be >= 0.");
        return false;
    }
    trim->limited = true;
    trim->limit = (uint64_t)limit;
    return true;
}

/* LIMIT goes with MAXLEN ~ and MINID ~ only. */
bool trim_check(struct store_call *call, const struct trim *trim)
{
    const bool has_limit = call->level >= LEVEL_STREAMS ? trim->limit > 0 : trim->limited;
    if (has_limit && trim->by == TRIM_NONE) {
        reply_error(call, "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
    } else if (trim->limited && !trim->about) {
        reply_error(call, "ERR syntax error, LIMIT cannot be used without the special ~ option");
    } else {
        return true;
    }
    return false;
}

bool trim_parse_option(struct store_call *call, unsigned *at, struct trim *trim, bool *known)
{
    const struct iovec option = call->argv[*at];
    const bool more = *at + 1 < call->argc;
    *known = true;
    if ((arg_is(option, "MAXLEN") || arg_is(option, "MINID")) && more) {
        return parse_trim(call, at, trim);
    }
    if (arg_is(option, "LIMIT") && more) {
        return parse_limit(call, call->argv[++*at], trim);
    }
    *known = parse_references(call, option, &trim->references);
    return true;
}

/* Removes up to `n` of the oldest entries, one by one. Entries from `end` on stay, unless that is NULL. */
static uint64_t trim_singly(struct value_change *stream, enum stream_references references, uint64_t n,
                            const struct stream_id *end)
{
    const struct stream_id last = references == REFERENCES_ACKED ? stream_delivered_to_all(stream) : STREAM_ID_MAX;
    struct stream_id id = {0, 0};
    struct cursor cursor;
    const uint8_t *fields_end;
    uint64_t removed = 0;
    bool has_kept = false, has_gap = false, more = true;
    for (uint64_t left = handled_max(&stream->value, references); more && removed < n && left > 0; left--) {
        (void)stream_seek(&stream->value, id, &cursor);
        if (cursor.element.iov_base == NULL) {
            break;
        }
        (void)stream_entry_read(cursor.element, &id, &fields_end);
        if ((end != NULL && stream_id_compare(id, *end) >= 0) || stream_id_compare(id, last) > 0) {
            break;
        }
        const uint64_t kept =
            references == REFERENCES_ACKED
                ? stream_pending_run(stream, &cursor, stream->store->running.level >= LEVEL_SEARCHED_RUNS)
                : 0;
        if (kept == 0) {
            if (references == REFERENCES_DELETE) {
                stream_unreference(stream, id);
            }
            removed += remove_entry(stream, id);
            has_gap = has_kept;
        } else {
            (void)value_at(&stream->value, cursor_rank(&cursor) + kept - 1, &cursor);
            (void)stream_entry_read(cursor.element, &id, &fields_end);
            left -= (kept < left ? kept : left) - 1;
            has_kept = true;
        }
        more = stream_id_next(&id);
        (void)keyspace_should_continue(stream->store, KEYSPACE_WORK_KEY);
    }
    if (!has_gap) {
        popped_begin(stream->store); /* the new length implies which entries went */
    }
    return removed;
}

uint64_t trim_stream(struct value_change *stream, const struct trim *trim)
{
    const uint64_t length = trim->by != TRIM_NONE ? stream_length(&stream->value) : 0;
    uint64_t n = 0;
    struct cursor cursor;
    if (length == 0) {
        return 0;
    }
    if (trim->by == TRIM_LENGTH) {
        n = length > trim->length ? length - trim->length : 0;
    } else {
        (void)stream_seek(&stream->value, trim->id, &cursor);
        n = cursor.element.iov_base != NULL ? cursor_rank(&cursor) - (stream->value.count - length) : length;
    }
    n = trim->limited && trim->limit > 0 && trim->limit < n ? trim->limit : n;
    popped_begin(stream->store);
    if (n > 0 && handled_max(&stream->value, trim->references) != UINT64_MAX) {
        return trim_singly(stream, trim->references, n, trim->by == TRIM_ID ? &trim->id : NULL);
    }
    if (n > 0) {
        value_remove_range(stream, stream->value.count - length, n);
    }
    return n;
}

/* Trims a ledger's journal, but only of entries that its retention settings allow to be removed. */
static void trim_ledger(struct store_call *call, const struct trim *trim)
{
    struct value_change ledger;
    if (trim->by != TRIM_ID) {
        reply_error(call, "ERR the journal of a ledger can only be trimmed with MINID");
        return;
    }
    /* Retention steps are logged as XTRIM. Unlike ledger_open_change, they must not upgrade the ledger's head. */
    if (collection_change(call, call->argv[1], KEYSPACE_LEDGER, &ledger) &&
        ledger_is_usable(call, ledger_flags(&ledger.value))) {
        const uint64_t removed = ledger_trim(&ledger, trim->id, trim->limit > 0 ? trim->limit : UINT64_MAX);
        value_change_end(&ledger, STORE_EVENT_XTRIM);
        reply_integer(call, (int64_t)removed);
    }
}

void cmd_xtrim(struct store_call *call)
{
    struct value_change stream;
    struct trim trim = {0};
    for (unsigned at = 2; at < call->argc; at++) {
        bool known;
        if (!trim_parse_option(call, &at, &trim, &known)) {
            return;
        }
        if (!known) {
            reply_syntax_error(call);
            return;
        }
    }
    if (trim.by == TRIM_NONE && trim.limit == 0 && call->level >= LEVEL_STREAMS) {
        reply_error(call, "ERR syntax error, XTRIM must be called with a trimming strategy");
        return;
    }
    if (!trim_check(call, &trim)) {
        return;
    }
    const struct key *key = keyspace_find(call->store, call->argv[1]);
    if (key != NULL && key_type(key) == KEYSPACE_LEDGER) {
        trim_ledger(call, &trim);
        return;
    }
    if (!collection_change(call, call->argv[1], KEYSPACE_STREAM, &stream)) {
        return;
    }
    const uint64_t removed = trim_stream(&stream, &trim);
    value_change_end(&stream, STORE_EVENT_XTRIM);
    reply_integer(call, (int64_t)removed);
}

/* --- Deleting ----------------------------------------------------------------------------------------------------- */

/* What XDELEX and XACKDEL reply for each id. */
enum outcome { OUTCOME_NO_ID = -1, OUTCOME_DELETED = 1, OUTCOME_REFERENCED = 2 };

struct deletion {
    struct value_change stream;
    struct stream_ids ids;
    enum stream_references references;
    struct stream_id highest; /* the highest id that was removed */
    int64_t removed;
};

static bool deletion_begin(struct store_call *call, struct deletion *d)
{
    d->ids = (struct stream_ids){0};
    d->references = REFERENCES_DEFAULT;
    d->highest = (struct stream_id){0, 0};
    d->removed = 0;
    popped_begin(call->store);
    return collection_change(call, call->argv[1], KEYSPACE_STREAM, &d->stream);
}

static enum outcome delete_entry(struct deletion *d, struct stream_id id)
{
    if (!handle_references(&d->stream, d->references, id)) {
        return OUTCOME_REFERENCED;
    }
    if (!remove_entry(&d->stream, id)) {
        return OUTCOME_NO_ID;
    }
    d->highest = stream_id_compare(id, d->highest) > 0 ? id : d->highest;
    d->removed++;
    return OUTCOME_DELETED;
}

static void deletion_end(struct deletion *d)
{
    struct stream_head head;
    if (d->removed > 0) {
        stream_head_read(&d->stream.value, &head);
        head.deleted = stream_id_compare(d->highest, head.deleted) > 0 ? d->highest : head.deleted;
        stream_head_write(&d->stream, &head);
    }
    value_change_end(&d->stream, d->removed > 0 ? STORE_EVENT_XDEL : STORE_EVENT_XACK);
}

void cmd_xdel(struct store_call *call)
{
    struct deletion d;
    if (!deletion_begin(call, &d)) {
        return;
    }
    d.ids = (struct stream_ids){call->argv + 2, d.stream.value.count > 0 ? call->argc - 2 : 0};
    if (!stream_ids_check(call, d.ids)) {
        return;
    }
    for (unsigned i = 0; i < d.ids.n; i++) {
        (void)delete_entry(&d, stream_ids_at(d.ids, i));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    deletion_end(&d);
    reply_integer(call, d.removed);
}

/* Parses the options from argv[at] on. Returns false after replying an error. */
static bool parse_deletion(struct store_call *call, unsigned at, struct deletion *d)
{
    int64_t n;
    while (at < call->argc) {
        if (parse_references(call, call->argv[at], &d->references)) {
            at++;
            continue;
        }
        if (!arg_is(call->argv[at], "IDS") || at + 1 == call->argc) {
            reply_syntax_error(call);
            return false;
        }
        if (!arg_integer(call->argv[at + 1], &n) || n < 1) {
            reply_error(call, "ERR Number of IDs must be a positive integer");
            return false;
        }
        if (n > call->argc - at - 2) {
            reply_error(call, "ERR The `numids` parameter must match the number of arguments");
            return false;
        }
        d->ids = (struct stream_ids){call->argv + at + 2, (unsigned)n};
        at += 2 + d->ids.n;
    }
    const uint64_t most = handled_max(&d->stream.value, d->references);
    if (d->ids.n == 0) {
        reply_error(call, "ERR IDS option is required");
    } else if (d->ids.n > most) {
        reply_error(call, "ERR too many IDs for a stream with so many consumer groups: send at most %" PRIu64, most);
    }
    return d->ids.n > 0 && d->ids.n <= most;
}

/* Acknowledges and deletes an entry, if it is pending in the group. One that was deleted before counts as deleted. */
static enum outcome acknowledge_entry(struct deletion *d, uint64_t group, struct stream_id id)
{
    struct stream_pending pending;
    if (!stream_pending_find(&d->stream.value, group, id, &pending)) {
        return OUTCOME_NO_ID;
    }
    stream_pending_remove(&d->stream, &pending);
    return delete_entry(d, id) == OUTCOME_REFERENCED ? OUTCOME_REFERENCED : OUTCOME_DELETED;
}

static void delete_ids(struct store_call *call, bool acknowledges)
{
    struct deletion d;
    struct stream_group group = {.number = 0};
    if (!deletion_begin(call, &d) || !parse_deletion(call, acknowledges ? 3 : 2, &d)) {
        return;
    }
    const bool exists =
        acknowledges ? stream_group_find(&d.stream.value, call->argv[2], &group) : d.stream.value.count > 0;
    if (exists && !stream_ids_check(call, d.ids)) {
        return;
    }
    reply_array(call, d.ids.n);
    for (unsigned i = 0; i < d.ids.n; i++) {
        reply_integer(call, !exists        ? OUTCOME_NO_ID
                            : acknowledges ? acknowledge_entry(&d, group.number, stream_ids_at(d.ids, i))
                                           : delete_entry(&d, stream_ids_at(d.ids, i)));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    deletion_end(&d);
}

void cmd_xdelex(struct store_call *call)
{
    delete_ids(call, false);
}

void cmd_xackdel(struct store_call *call)
{
    delete_ids(call, true);
}
