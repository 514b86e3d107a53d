/* Streams: adding entries (XADD), and what decides their ids and detects retries (XSETID, XCFGSET, XIDMPRECORD). */
#include "store/commands/streams/add.h"

#include <string.h>

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/streams/remove.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_producer.h"

/* Begins a change of the stream argv[1], which must exist. Returns false after replying an error. */
static bool change_existing(struct store_call *call, struct value_change *stream)
{
    if (!collection_change(call, call->argv[1], KEYSPACE_STREAM, stream)) {
        return false;
    }
    if (stream->value.count == 0) {
        reply_error(call, "ERR no such key");
    }
    return stream->value.count > 0;
}

/* --- XADD --------------------------------------------------------------------------------------------------------- */

/* True if the word may be an option. Options begin with a letter, which an id never does. */
static bool may_be_option(struct iovec word)
{
    return word.iov_len > 0 && *(const char *)word.iov_base > '9';
}

struct stream_addition_layout stream_addition_layout(const struct iovec *argv, unsigned argc)
{
    struct stream_addition_layout layout = {.id = 2};
    for (; layout.id + 2 < argc && may_be_option(argv[layout.id]); layout.id++) {
        const struct iovec word = argv[layout.id], next = argv[layout.id + 1];
        if (arg_is(word, "IDMP") || arg_is(word, "IDMPAUTO")) {
            layout.idmp = layout.id;
            layout.id += arg_is(word, "IDMP") ? 2 : 1;
        } else if (arg_is(word, "MAXLEN") || arg_is(word, "MINID") || arg_is(word, "LIMIT")) {
            layout.trims = true;
            layout.id += arg_is(next, "~") || arg_is(next, "=") ? 2 : 1;
        }
    }
    return layout;
}

enum id_form { ID_GIVEN, ID_ANY, ID_ANY_SEQ };

/* Chooses the id of the next entry. Returns false after replying an error. */
static bool choose_id(struct store_call *call, enum id_form form, struct stream_id last, struct stream_id *id)
{
    if (stream_id_compare(last, STREAM_ID_MAX) == 0) {
        reply_error(call, "ERR The stream has exhausted the last possible ID, unable to add more items");
        return false;
    }
    if (form == ID_ANY) {
        *id = (struct stream_id){store_time_ms(call->store), 0};
    }
    if (form != ID_GIVEN && stream_id_compare(*id, last) <= 0 && (form == ID_ANY || id->ms == last.ms)) {
        *id = last;
        if (!stream_id_next(id) || (form == ID_ANY_SEQ && id->ms != last.ms)) {
            reply_error(call, "ERR The ID specified in XADD is equal or smaller than the target stream top item");
            return false;
        }
    }
    if (stream_id_compare(*id, last) <= 0) {
        reply_error(call, "ERR The ID specified in XADD is equal or smaller than the target stream top item");
        return false;
    }
    return true;
}

static bool parse_new_id(struct store_call *call, struct iovec arg, enum id_form *form, struct stream_id *id)
{
    bool any_seq = false;
    if (arg.iov_len == 1 && *(const char *)arg.iov_base == '*') {
        *form = ID_ANY;
        return true;
    }
    if (!stream_id_parse(arg, 0, id, &any_seq)) {
        stream_reply_invalid_id(call);
        return false;
    }
    *form = any_seq ? ID_ANY_SEQ : ID_GIVEN;
    return true;
}

struct addition {
    struct trim trim;
    bool only_if_it_exists;
    struct stream_record record; /* the idempotency record, if it has a producer; IDMPAUTO gives no iid */
    bool is_imported;            /* another server has chosen the id, and has found that this is no retry */
    enum id_form form;
    struct stream_id id;
    const struct iovec *fields;
    unsigned n;
};

/* Parses IDMP with a producer and an iid, or IDMPAUTO with a producer. Returns false after replying an error. */
static bool parse_producer(struct store_call *call, unsigned *at, struct stream_record *record)
{
    const bool has_iid = arg_is(call->argv[*at], "IDMP");
    if (record->producer.iov_len > 0) {
        reply_error(call, "ERR syntax error, IDMP/IDMPAUTO specified multiple times");
        return false;
    }
    record->producer = call->argv[++*at];
    record->iid = has_iid ? call->argv[++*at] : (struct iovec){0};
    if (record->producer.iov_len == 0 || (has_iid && record->iid.iov_len == 0)) {
        reply_error(call, "ERR syntax error, %s requires a non-empty %s ID", has_iid ? "IDMP" : "IDMPAUTO",
                    record->producer.iov_len == 0 ? "producer" : "idempotent");
        return false;
    }
    return true;
}

/* As trim_parse_option, for all options of XADD. */
static bool parse_option(struct store_call *call, unsigned *at, struct addition *new, bool *known)
{
    const struct iovec word = call->argv[*at];
    *known = may_be_option(word);
    if (!*known) {
        return true;
    }
    if (arg_is(word, "NOMKSTREAM")) {
        new->only_if_it_exists = true;
        return true;
    }
    if (call->level >= LEVEL_STREAMS &&
        ((arg_is(word, "IDMP") && *at + 2 < call->argc) || (arg_is(word, "IDMPAUTO") && *at + 1 < call->argc))) {
        return parse_producer(call, at, &new->record);
    }
    if (new->record.producer.iov_len > 0 && arg_is(word, "IMPORTED")) {
        new->is_imported = true;
        return true;
    }
    return trim_parse_option(call, at, &new->trim, known);
}

/* Parses the arguments of XADD. Returns false after replying an error. */
static bool parse_addition(struct store_call *call, struct addition *new)
{
    unsigned at = 2;
    bool known = true;
    *new = (struct addition){.form = ID_ANY};
    for (; at < call->argc; at++) {
        if (!parse_option(call, &at, new, &known)) {
            return false;
        }
        if (!known) {
            break;
        }
    }
    if (!known && !parse_new_id(call, call->argv[at], &new->form, &new->id)) {
        return false;
    }
    if (new->record.producer.iov_len > 0 && new->form != ID_ANY && !new->is_imported) {
        reply_error(call, "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
        return false;
    }
    if (!trim_check(call, &new->trim)) {
        return false;
    }
    if (at + 3 > call->argc || (call->argc - at) % 2 == 0) {
        reply_error(call, "ERR wrong number of arguments for '%s' command", call->command->name);
        return false;
    }
    if (new->form == ID_GIVEN &&new->id.ms == 0 && new->id.seq == 0) {
        reply_error(call, "ERR The ID specified in XADD must be greater than 0-0");
        return false;
    }
    new->fields = call->argv + at + 1;
    new->n = call->argc - at - 1;
    return true;
}

/* If the producer has sent this entry before, replies the id that it got then, and returns true. */
static bool reply_to_retry(struct store_call *call, struct value_change *stream, struct stream_record *record)
{
    struct stream_producers producers;
    (void)stream_producers_read(&stream->value, &producers);
    if (!stream_record_find(&stream->value, stream_records_from_ms(&producers, store_time_ms(call->store)), record)) {
        return false;
    }
    producers.duplicates++;
    stream_producers_write(stream, &producers);
    value_change_end(stream, STORE_EVENT_XIDMP);
    stream_reply_id(call, record->id);
    return true;
}

static void add_record(struct value_change *stream, const struct stream_record *record)
{
    struct stream_producers producers;
    (void)stream_producers_read(&stream->value, &producers);
    stream_record_add(stream, &producers, record);
    stream_producers_write(stream, &producers);
}

/* Trims, and ends XADD's change. Trimming with ACKED is a second change: it may remove entries from the middle, which
 * the effect of an XADD can't express. */
static void trim_and_end(struct store_call *call, struct value_change *stream, const struct trim *trim)
{
    const bool is_apart = trim->by != TRIM_NONE && trim->references == REFERENCES_ACKED;
    if (is_apart) {
        value_change_end(stream, STORE_EVENT_XADD);
        (void)collection_change(call, call->argv[1], KEYSPACE_STREAM, stream);
    }
    if (trim_stream(stream, trim) > 0 && !is_apart) {
        stream->mutation.has_trimmed = true;
    }
    value_change_end(stream, is_apart ? STORE_EVENT_XTRIM : STORE_EVENT_XADD);
}

void cmd_xadd(struct store_call *call)
{
    uint8_t iid[STREAM_IID_BYTES];
    struct value_change stream;
    struct stream_head head;
    struct addition new;
    if (!parse_addition(call, &new) || !collection_change(call, call->argv[1], KEYSPACE_STREAM, &stream)) {
        return;
    }
    if (stream.value.count == 0 && new.only_if_it_exists) {
        reply_null(call);
        return;
    }
    const bool is_idempotent = new.record.producer.iov_len > 0;
    if (is_idempotent && new.record.iid.iov_len == 0) {
        stream_iid_of(call->store, new.fields, new.n, iid);
        new.record.iid = (struct iovec){iid, sizeof iid};
    }
    if (is_idempotent && !new.is_imported && reply_to_retry(call, &stream, &new.record)) {
        return;
    }
    stream_head_read(&stream.value, &head);
    if (!choose_id(call, new.form, head.last, &new.id)) {
        return;
    }
    head.last = new.id;
    head.added++;
    stream_head_write(&stream, &head);
    stream_append(&stream, new.id, new.fields, new.n);
    if (is_idempotent) {
        new.record.id = new.id;
        add_record(&stream, &new.record);
    }
    trim_and_end(call, &stream, &new.trim);
    stream_reply_id(call, new.id);
}

/* --- XIDMPRECORD and XCFGSET -------------------------------------------------------------------------------------- */

void cmd_xidmprecord(struct store_call *call)
{
    struct stream_record record = {.producer = call->argv[2], .iid = call->argv[3]}, known = record;
    struct stream_producers producers;
    struct value_change stream;
    struct cursor cursor;
    if (!stream_id_parse(call->argv[4], 0, &record.id, NULL)) {
        stream_reply_invalid_id(call);
        return;
    }
    if (record.producer.iov_len == 0 || record.iid.iov_len == 0) {
        reply_error(call, "ERR %s ID must be non-empty", record.producer.iov_len == 0 ? "producer" : "idempotent");
        return;
    }
    if (!change_existing(call, &stream)) {
        return;
    }
    if (!stream_seek(&stream.value, record.id, &cursor)) {
        reply_error(call, "ERR No such message in stream");
        return;
    }
    (void)stream_producers_read(&stream.value, &producers);
    if (!stream_record_find(&stream.value, stream_records_from_ms(&producers, store_time_ms(call->store)), &known)) {
        add_record(&stream, &record);
        value_change_end(&stream, STORE_EVENT_XIDMP);
    } else if (stream_id_compare(known.id, record.id) != 0) {
        reply_error(call, "ERR IID already exists for this producer with a different stream ID");
        return;
    }
    reply_ok(call);
}

/* Parses XCFGSET's option argv[at]. On entry, `*value` is 0 unless the option was given before. Returns false after
 * replying an error. */
static bool parse_limit(struct store_call *call, unsigned at, bool is_duration, uint32_t *value)
{
    const char *name = is_duration ? "IDMP-DURATION" : "IDMP-MAXSIZE";
    const uint32_t most = is_duration ? STREAM_IDMP_DURATION_S_MAX : STREAM_IDMP_RECORDS_MAX;
    int64_t number;
    if (!arg_is(call->argv[at], name) || at + 1 == call->argc) {
        reply_syntax_error(call);
    } else if (*value != 0) {
        reply_error(call, "ERR %s specified multiple times", name);
    } else if (!arg_integer(call->argv[at + 1], &number)) {
        reply_not_integer(call);
    } else if (number < 1 || number > most) {
        reply_error(call, "ERR %s must be between 1 and %u %s", name, most, is_duration ? "seconds" : "entries");
    } else {
        *value = (uint32_t)number;
        return true;
    }
    return false;
}

void cmd_xcfgset(struct store_call *call)
{
    struct stream_producers producers;
    struct value_change stream;
    uint32_t duration_s = 0, records_max = 0;
    if (!change_existing(call, &stream)) {
        return;
    }
    for (unsigned at = 2; at < call->argc; at += 2) {
        const bool is_duration = arg_is(call->argv[at], "IDMP-DURATION");
        if (!parse_limit(call, at, is_duration, is_duration ? &duration_s : &records_max)) {
            return;
        }
    }
    if (call->argc == 2) {
        reply_error(call, "ERR At least one parameter must be specified");
        return;
    }
    (void)stream_producers_read(&stream.value, &producers);
    duration_s = duration_s != 0 ? duration_s : producers.duration_s;
    records_max = records_max != 0 ? records_max : producers.records_max;
    if (duration_s != producers.duration_s || records_max != producers.records_max) {
        producers.duration_s = duration_s;
        producers.records_max = records_max;
        stream_producers_write(&stream, &producers);
        stream_producers_clear(&stream);
        value_change_end(&stream, STORE_EVENT_XIDMP);
    }
    reply_ok(call);
}

/* --- XSETID ------------------------------------------------------------------------------------------------------- */

/* What XSETID sets. Options that are not given are as in the stream. */
struct setting {
    struct stream_id last, deleted;
    int64_t added; /* -1 if it was not given */
};

/* Parses the arguments of XSETID. Returns false after replying an error. */
static bool parse_setting(struct store_call *call, struct setting *new)
{
    *new = (struct setting){.added = -1};
    bool ok = stream_id_parse(call->argv[2], 0, &new->last, NULL);
    for (unsigned i = 3; ok && i < call->argc; i += 2) {
        if (arg_is(call->argv[i], "ENTRIESADDED") && i + 1 < call->argc) {
            if (!arg_integer(call->argv[i + 1], &new->added)) {
                reply_not_integer(call);
                return false;
            }
            if (new->added < 0) {
                reply_error(call, "ERR entries_added must be positive");
                return false;
            }
        } else if (arg_is(call->argv[i], "MAXDELETEDID") && i + 1 < call->argc) {
            ok = stream_id_parse(call->argv[i + 1], 0, &new->deleted, NULL);
            if (ok && stream_id_compare(new->last, new->deleted) < 0) {
                reply_error(call, "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
                return false;
            }
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    if (!ok) {
        stream_reply_invalid_id(call);
    }
    return ok;
}

/* Checks XSETID's values against the stream's entries. Returns false after replying an error. */
static bool setting_fits(struct store_call *call, const struct value *stream, const struct setting *new)
{
    const uint64_t length = stream_length(stream);
    struct stream_id top;
    if (!stream_last_id(stream, &top)) {
        return true;
    }
    if (stream_id_compare(new->last, top) < 0) {
        reply_error(call, "ERR The ID specified in XSETID is smaller than the target stream top item");
        return false;
    }
    if (new->added >= 0 && length > (uint64_t) new->added) {
        reply_error(call, "ERR The entries_added specified in XSETID is smaller than the target stream length");
        return false;
    }
    return true;
}

void cmd_xsetid(struct store_call *call)
{
    struct value_change stream;
    struct stream_head head;
    struct setting new;
    if (!parse_setting(call, &new) || !change_existing(call, &stream)) {
        return;
    }
    stream_head_read(&stream.value, &head);
    if (call->level >= LEVEL_STREAMS && stream_id_compare(new.last, head.deleted) < 0) {
        reply_error(call, "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        return;
    }
    if (!setting_fits(call, &stream.value, &new)) {
        return;
    }
    head.last = new.last;
    head.added = new.added >= 0 ? (uint64_t) new.added : head.added;
    head.deleted = new.deleted.ms > 0 || new.deleted.seq > 0 ? new.deleted : head.deleted;
    stream_head_write(&stream, &head);
    value_change_end(&stream, STORE_EVENT_XSETID);
    reply_ok(call);
}
