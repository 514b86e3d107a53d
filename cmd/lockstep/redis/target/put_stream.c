/* A stream that is too large for one RESTORE: its entries one by one, then its consumer groups with what is pending.
 * When such commands are sent again, the cluster refuses those that were executed: put_is_repeated knows these errors.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/redis/target/put.h"

#define ID_BYTES 44u
#define NUMBER_BYTES 24u

struct stream {
    struct target *target;
    const struct rdb_item *key;
    struct rdb_reader reader;
    unsigned form; /* the version of the stream's encoding (rdb_stream_form) */
    struct put_deleted deleted;
};

static bool send(const struct stream *s, const struct iovec *argv, unsigned argc)
{
    return target_add(s->target, &(struct target_request){.database = s->key->database, .argv = argv, .argc = argc});
}

static bool malformed(const struct stream *s)
{
    snprintf(s->target->error, sizeof s->target->error, "a stream can't be read: its bytes are damaged");
    return false;
}

static void format_id(char text[ID_BYTES], uint64_t ms, uint64_t seq)
{
    snprintf(text, ID_BYTES, "%" PRIu64 "-%" PRIu64, ms, seq);
}

static bool take_id(struct stream *s, char text[ID_BYTES])
{
    uint64_t ms, seq;
    const bool ok = rdb_take_length(&s->reader, &ms) && rdb_take_length(&s->reader, &seq);
    if (ok) {
        format_id(text, ms, seq);
    }
    return ok;
}

/* Reads an id of 16 big-endian bytes, and formats it as text. */
static bool take_raw_id(struct stream *s, char text[ID_BYTES])
{
    uint64_t ms, seq;
    const bool ok = rdb_take_number(&s->reader, 8, &ms) && rdb_take_number(&s->reader, 8, &seq);
    if (ok) {
        format_id(text, __builtin_bswap64(ms), __builtin_bswap64(seq));
    }
    return ok;
}

/* --- Entries ------------------------------------------------------------------------------------------------------ */

static bool put_entry(const struct stream *s, const struct rdb_entry *entry)
{
    char id[ID_BYTES];
    struct iovec *argv = malloc((entry->n + 3) * sizeof *argv);
    if (argv == NULL) {
        return false;
    }
    format_id(id, entry->ms, entry->seq);
    argv[0] = request_arg("XADD");
    argv[1] = s->key->name;
    argv[2] = request_arg(id);
    memcpy(argv + 3, entry->fields, entry->n * sizeof *argv);
    const bool ok = send(s, argv, entry->n + 3);
    free(argv);
    return ok;
}

static bool put_entries(struct stream *s)
{
    struct rdb_entries entries;
    struct rdb_entry entry;
    enum rdb_next next = rdb_entries_open(&entries, &s->reader) ? RDB_ELEMENT : RDB_MALFORMED;
    bool sent = true;
    while (sent && next == RDB_ELEMENT && (next = rdb_entries_next(&entries, &entry)) == RDB_ELEMENT) {
        sent = put_entry(s, &entry);
    }
    rdb_entries_close(&entries);
    return sent && (next == RDB_END || malformed(s));
}

static bool put_head(struct stream *s)
{
    char last[ID_BYTES], first[ID_BYTES], deleted[ID_BYTES] = "0-0", added[NUMBER_BYTES];
    uint64_t n;
    if (!rdb_take_length(&s->reader, &n) || !take_id(s, last) ||
        (s->form >= 2 && (!take_id(s, first) || !take_id(s, deleted) || !rdb_take_length(&s->reader, &n)))) {
        return malformed(s);
    }
    snprintf(added, sizeof added, "%" PRIu64, n);
    const struct iovec argv[] = {request_arg("XSETID"),       s->key->name,       request_arg(last),
                                 request_arg("ENTRIESADDED"), request_arg(added), request_arg("MAXDELETEDID"),
                                 request_arg(deleted)};
    return send(s, argv, 7);
}

/* --- Groups ------------------------------------------------------------------------------------------------------- */

/* Delivered entries of a group. */
struct pending {
    const uint8_t *raw; /* the id in the value */
    char id[ID_BYTES];
    uint64_t time_ms, deliveries;
};
struct group {
    struct iovec name;
    struct pending *pending;
    uint64_t n;
};

static bool take_pending(struct stream *s, struct group *group)
{
    if (!rdb_take_length(&s->reader, &group->n) || group->n > s->reader.left / 25) {
        return malformed(s);
    }
    group->pending = malloc((group->n + 1) * sizeof *group->pending);
    bool ok = group->pending != NULL;
    for (uint64_t i = 0; ok && i < group->n; i++) {
        struct pending *p = &group->pending[i];
        p->raw = s->reader.at;
        ok = take_raw_id(s, p->id) && rdb_take_number(&s->reader, 8, &p->time_ms) &&
             rdb_take_length(&s->reader, &p->deliveries);
    }
    return ok || malformed(s);
}

static int compare_pending(const void *id, const void *pending)
{
    return memcmp(id, ((const struct pending *)pending)->raw, PUT_ID_BYTES);
}

/* Reads an id, and returns the group's pending entry with that id, or NULL if there is none. */
static const struct pending *take_pending_id(struct stream *s, const struct group *group)
{
    const uint8_t *raw = s->reader.at;
    return rdb_skip_bytes(&s->reader, PUT_ID_BYTES)
               ? bsearch(raw, group->pending, group->n, sizeof *group->pending, compare_pending)
               : NULL;
}

static bool claim(const struct stream *s, const struct group *group, struct iovec consumer, const struct pending *p)
{
    char time[NUMBER_BYTES], deliveries[NUMBER_BYTES];
    snprintf(time, sizeof time, "%" PRIu64, p->time_ms);
    snprintf(deliveries, sizeof deliveries, "%" PRIu64, p->deliveries);
    const struct iovec argv[] = {request_arg("XCLAIM"),
                                 s->key->name,
                                 group->name,
                                 consumer,
                                 request_arg("0"),
                                 request_arg(p->id),
                                 request_arg("TIME"),
                                 request_arg(time),
                                 request_arg("RETRYCOUNT"),
                                 request_arg(deliveries),
                                 request_arg("JUSTID"),
                                 request_arg("FORCE")};
    return send(s, argv, 12);
}

static bool put_consumer(struct stream *s, const struct group *group)
{
    struct rdb_text name;
    uint64_t time, n = 0;
    if (!rdb_take_text(&s->reader, RDB_TEXT_BYTES_MAX, &name)) {
        return malformed(s);
    }
    const struct iovec argv[] = {request_arg("XGROUP"), request_arg("CREATECONSUMER"), s->key->name, group->name,
                                 name.bytes};
    bool ok = send(s, argv, 5);
    if (ok && (!rdb_take_number(&s->reader, 8, &time) || (s->form >= 3 && !rdb_take_number(&s->reader, 8, &time)) ||
               !rdb_take_length(&s->reader, &n))) {
        ok = malformed(s);
    }
    for (; ok && n > 0; n--) {
        const struct pending *p = take_pending_id(s, group);
        ok = p != NULL ? put_deleted_has(&s->deleted, p->raw) || claim(s, group, name.bytes, p) : malformed(s);
    }
    rdb_text_free(&name);
    return ok;
}

/* Sends the entries that XNACK has released, in their order. Deleted ones are pending already, and only move. */
static bool put_released(struct stream *s, const struct group *group)
{
    char deliveries[NUMBER_BYTES];
    uint64_t n = 0;
    bool ok = rdb_take_length(&s->reader, &n) || malformed(s);
    for (; ok && n > 0; n--) {
        const struct pending *p = take_pending_id(s, group);
        if (p == NULL) {
            return malformed(s);
        }
        snprintf(deliveries, sizeof deliveries, "%" PRIu64, p->deliveries);
        const struct iovec argv[] = {
            request_arg("XNACK"),    s->key->name,        group->name,        request_arg("FAIL"),
            request_arg("IDS"),      request_arg("1"),    request_arg(p->id), request_arg("RETRYCOUNT"),
            request_arg(deliveries), request_arg("FORCE")};
        ok = send(s, argv, 10);
    }
    return ok;
}

static bool put_group(struct stream *s)
{
    struct group group = {0};
    struct rdb_text name;
    char last[ID_BYTES], entries_read[NUMBER_BYTES];
    uint64_t read = UINT64_MAX, n = 0;
    if (!rdb_take_text(&s->reader, RDB_TEXT_BYTES_MAX, &name)) {
        return malformed(s);
    }
    group.name = name.bytes;
    bool ok = (take_id(s, last) && (s->form < 2 || rdb_take_length(&s->reader, &read))) || malformed(s);
    if (ok) {
        snprintf(entries_read, sizeof entries_read, "%" PRId64, (int64_t)read);
        const struct iovec argv[] = {
            request_arg("XGROUP"),      request_arg("CREATE"),    s->key->name, group.name, request_arg(last),
            request_arg("ENTRIESREAD"), request_arg(entries_read)};
        ok = send(s, argv, 7) && take_pending(s, &group) && (rdb_take_length(&s->reader, &n) || malformed(s));
    }
    for (; ok && n > 0; n--) {
        ok = put_consumer(s, &group);
    }
    ok = ok && (s->form < 5 || put_released(s, &group));
    free(group.pending);
    rdb_text_free(&name);
    return ok;
}

/* --- Pending entries that were deleted ---------------------------------------------------------------------------- */

static bool put_deleted(struct stream *s)
{
    struct iovec payload = {.iov_base = NULL};
    if (!put_deleted_find(&s->deleted, s->reader, s->form)) {
        return malformed(s);
    }
    if (s->deleted.n == 0 && s->form < 4) {
        return true;
    }
    const bool made = put_deleted_payload(&s->deleted, s->key, s->form, &payload);
    const struct iovec argv[] = {request_arg("RESTORE"), s->key->name, request_arg("0"), payload,
                                 request_arg("REPLACE")};
    const bool ok = made ? send(s, argv, 5) : malformed(s);
    free(payload.iov_base);
    return ok;
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

bool put_stream(struct target *target, const struct rdb_item *key, unsigned version)
{
    struct stream stream = {.target = target,
                            .key = key,
                            .reader = {.at = key->value.iov_base, .left = key->value.iov_len, .version = version},
                            .form = rdb_stream_form(key->type)};
    uint64_t n = 0;
    bool ok = put_deleted(&stream) && put_entries(&stream) && put_head(&stream) &&
              (rdb_take_length(&stream.reader, &n) || malformed(&stream));
    for (; ok && n > 0; n--) {
        ok = put_group(&stream);
    }
    put_deleted_free(&stream.deleted);
    return ok;
}

bool put_is_repeated(const struct reply_item *reply)
{
    static const char *const texts[] = {"equal or smaller than the target stream top item", "BUSYGROUP",
                                        "Library not found"};
    bool found = false;
    for (unsigned i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        found = found || memmem(reply->text, reply->len, texts[i], strlen(texts[i])) != NULL;
    }
    return reply_is_error(reply) && found;
}
