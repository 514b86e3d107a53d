/* XCLAIM, XAUTOCLAIM and XNACK: pending entries go to another consumer, or to none. */
#include "store/commands/collections/collection.h"
#include "store/commands/streams/consumer.h"
#include "store/commands/streams/read.h"
#include "store/commands/streams/text.h"
#include "store/value/stream/stream_queue.h"

struct claim {
    struct visit visit;
    uint64_t idle_min_ms;
    int64_t deliveries; /* the new delivery count; -1: increment it, unless `only_ids` */
    bool only_ids;
    bool force;            /* FORCE: also take entries that are not pending */
    struct stream_id last; /* LASTID */
    size_t n;              /* the number of entries claimed so far */
};

static void claim_init(struct claim *claim)
{
    claim->deliveries = -1;
    claim->only_ids = claim->force = false;
    claim->last = (struct stream_id){0, 0};
    claim->n = 0;
}

/* Opens the stream, group and consumer that argv[1] to argv[3] name. Returns false after replying an error. */
static bool claim_begin(struct store_call *call, struct claim *claim)
{
    return visit_begin(call, call->argv[1], call->argv[2], call->argv[3], &claim->visit);
}

static bool parse_idle(struct store_call *call, const char *name, struct claim *claim)
{
    int64_t idle;
    if (!arg_integer(call->argv[4], &idle)) {
        reply_error(call, "ERR Invalid min-idle-time argument for %s", name);
        return false;
    }
    claim->idle_min_ms = idle > 0 ? (uint64_t)idle : 0;
    return true;
}

/* True if the pending entry has been idle for long enough. A released entry can be claimed at once. */
static bool is_idle(const struct store_call *call, const struct claim *claim, const struct stream_pending *pending)
{
    return stream_pending_is_released(pending) ||
           stream_pending_idle_ms(pending, store_time_ms(call->store)) >= claim->idle_min_ms;
}

/* Assigns a pending entry to the consumer, and replies it. `entry` is a cursor on the stream entry. */
static void take(struct store_call *call, struct claim *claim, struct stream_pending *pending,
                 const struct cursor *entry)
{
    if (claim->only_ids) {
        stream_reply_id(call, pending->id);
    } else {
        stream_reply_entry(call, entry->element);
    }
    if (claim->deliveries >= 0) {
        pending->deliveries = (uint64_t)claim->deliveries;
    } else if (!claim->only_ids) {
        pending->deliveries = visit_count(&claim->visit, pending->deliveries);
    }
    visit_deliver(&claim->visit, pending);
    claim->visit.is_active = true;
    claim->n++;
}

/* --- XCLAIM ------------------------------------------------------------------------------------------------------- */

/* Parses IDLE, TIME or RETRYCOUNT, and its value. */
static bool parse_claim_number(struct store_call *call, unsigned at, struct claim *claim)
{
    static const char *const names[] = {"IDLE", "TIME", "RETRYCOUNT"};
    const int64_t now = (int64_t)store_time_ms(call->store);
    unsigned option = 0;
    int64_t number;
    while (option < 2 && !arg_is(call->argv[at], names[option])) {
        option++;
    }
    if (!arg_integer(call->argv[at + 1], &number)) {
        reply_error(call, "ERR Invalid %s option argument for XCLAIM", names[option]);
        return false;
    }
    if (option == 2) {
        claim->deliveries = number < 0 ? -1 : number;
        return true;
    }
    if (option == 0 && __builtin_sub_overflow(now, number, &number)) {
        number = -1;
    }
    claim->visit.delivered_ms = (uint64_t)(number < 0 || number > now ? now : number);
    return true;
}

/* Parses an option of XCLAIM. Returns the number of arguments that it takes, or 0 after replying an error. */
static unsigned parse_claim_option(struct store_call *call, unsigned at, struct claim *claim)
{
    const struct iovec option = call->argv[at];
    const bool more = at + 1 < call->argc;
    if (arg_is(option, "FORCE")) {
        claim->force = true;
        return 1;
    }
    if (arg_is(option, "JUSTID")) {
        claim->only_ids = true;
        return 1;
    }
    if (more && (arg_is(option, "IDLE") || arg_is(option, "TIME") || arg_is(option, "RETRYCOUNT"))) {
        return parse_claim_number(call, at, claim) ? 2 : 0;
    }
    if (more && arg_is(option, "LASTID")) {
        if (stream_id_parse(call->argv[at + 1], 0, &claim->last, NULL)) {
            return 2;
        }
        stream_reply_invalid_id(call);
        return 0;
    }
    reply_error(call, "ERR Unrecognized XCLAIM option '%.*s'", (int)option.iov_len, (const char *)option.iov_base);
    return 0;
}

static void claim_one(struct store_call *call, struct claim *claim, struct stream_id id)
{
    struct stream_pending pending;
    struct cursor entry;
    const bool is_pending = stream_pending_find(&claim->visit.stream.value, claim->visit.group.number, id, &pending);
    if (!stream_seek(&claim->visit.stream.value, id, &entry)) {
        if (is_pending) { /* the entry was removed meanwhile */
            stream_pending_remove(&claim->visit.stream, &pending);
        }
        return;
    }
    if (is_pending ? !is_idle(call, claim, &pending) : !claim->force) {
        return;
    }
    if (!is_pending) {
        pending = (struct stream_pending){.id = id, .deliveries = 1};
    }
    take(call, claim, &pending, &entry);
}

void cmd_xclaim(struct store_call *call)
{
    struct claim claim;
    struct stream_id id;
    unsigned ids_end = 5;
    claim_init(&claim);
    if (!claim_begin(call, &claim) || !parse_idle(call, "XCLAIM", &claim)) {
        return;
    }
    while (ids_end < call->argc && stream_id_parse(call->argv[ids_end], 0, &id, NULL)) {
        ids_end++;
    }
    for (unsigned at = ids_end, n; at < call->argc; at += n) {
        n = parse_claim_option(call, at, &claim);
        if (n == 0) {
            return;
        }
    }
    if (stream_id_compare(claim.last, claim.visit.group.last) > 0) {
        claim.visit.group.last = claim.last;
        stream_group_write(&claim.visit.stream, &claim.visit.group);
    }
    reply_array_open(call);
    for (unsigned i = 5; i < ids_end; i++) {
        (void)stream_id_parse(call->argv[i], 0, &id, NULL);
        claim_one(call, &claim, id);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    reply_array_close(call, claim.n);
    visit_end(&claim.visit, STORE_EVENT_XCLAIM);
}

/* --- XAUTOCLAIM --------------------------------------------------------------------------------------------------- */

/* XAUTOCLAIM examines at most this many pending entries for each one that COUNT asks for. */
#define AUTOCLAIM_SCAN_FACTOR 10u

/* Pending entries from one id up to another one. */
struct range {
    struct stream_id from, end;
    bool to_last; /* there is no `end` */
};

static bool parse_autoclaim(struct store_call *call, struct claim *claim, struct stream_id *from, uint64_t *count)
{
    int64_t number = STREAM_AUTOCLAIM_COUNT;
    if (!parse_idle(call, "XAUTOCLAIM", claim) || !stream_border_parse(call, call->argv[5], true, from)) {
        return false;
    }
    for (unsigned i = 6; i < call->argc; i++) {
        if (arg_is(call->argv[i], "COUNT") && i + 1 < call->argc) {
            if (!arg_integer(call->argv[++i], &number) || number <= 0 || number > INT64_MAX / 16) {
                reply_error(call, "ERR COUNT must be > 0");
                return false;
            }
        } else if (arg_is(call->argv[i], "JUSTID")) {
            claim->only_ids = true;
        } else {
            reply_syntax_error(call);
            return false;
        }
    }
    *count = (uint64_t)number;
    return true;
}

/* Finds where XAUTOCLAIM will stop. The reply begins with that id, so it must be known before anything is claimed. */
static void find_end(struct store_call *call, const struct claim *claim, uint64_t count, struct range *range)
{
    const struct value *stream = &claim->visit.stream.value;
    uint64_t looks = count * AUTOCLAIM_SCAN_FACTOR;
    struct stream_pending pending;
    struct cursor cursor, entry;
    bool more = stream_pending_seek(stream, STREAM_PENDING, claim->visit.group.number, range->from, &cursor);
    for (; more && count > 0 && looks > 0; looks--) {
        stream_pending_read(cursor.element, &pending);
        if (is_idle(call, claim, &pending) || !stream_seek(stream, pending.id, &entry)) {
            count--;
        }
        more = stream_next(&cursor);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    range->to_last = !more;
    range->end = (struct stream_id){0, 0};
    if (more) {
        stream_pending_read(cursor.element, &pending);
        range->end = pending.id;
    }
}

/* Walks the range. If `claims`, claims the idle entries; otherwise drops the pending ids whose entries were deleted. */
static size_t walk_range(struct store_call *call, struct claim *claim, const struct range *range, bool claims)
{
    const struct value *stream = &claim->visit.stream.value;
    struct stream_id id = range->from;
    struct stream_pending pending;
    struct cursor cursor, entry;
    size_t removed = 0;
    bool more = true;
    while (more && stream_pending_seek(stream, STREAM_PENDING, claim->visit.group.number, id, &cursor)) {
        stream_pending_read(cursor.element, &pending);
        id = pending.id;
        if (!range->to_last && stream_id_compare(id, range->end) >= 0) {
            break;
        }
        const bool there = stream_seek(stream, id, &entry);
        if (there && claims && is_idle(call, claim, &pending)) {
            take(call, claim, &pending, &entry);
        } else if (!there && !claims) {
            stream_reply_id(call, id);
            stream_pending_remove(&claim->visit.stream, &pending);
            removed++;
        }
        more = stream_id_next(&id);
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    return removed;
}

void cmd_xautoclaim(struct store_call *call)
{
    struct claim claim;
    struct range range;
    uint64_t count;
    claim_init(&claim);
    if (!parse_autoclaim(call, &claim, &range.from, &count) || !claim_begin(call, &claim)) {
        return;
    }
    find_end(call, &claim, count, &range);
    reply_array(call, 3);
    stream_reply_id(call, range.end);
    reply_array_open(call);
    (void)walk_range(call, &claim, &range, true);
    reply_array_close(call, claim.n);
    reply_array_open(call);
    reply_array_close(call, walk_range(call, &claim, &range, false));
    visit_end(&claim.visit, STORE_EVENT_XCLAIM);
}

/* --- XNACK -------------------------------------------------------------------------------------------------------- */

/* What XNACK does to an entry's delivery count. */
enum release_mode {
    RELEASE_SILENT, /* the last delivery does not count */
    RELEASE_FAIL,   /* the count stays */
    RELEASE_FATAL   /* the count becomes the highest possible one */
};

struct release {
    enum release_mode mode;
    struct stream_ids ids;
    int64_t deliveries; /* RETRYCOUNT, or -1 if the mode decides the count */
    bool force;         /* FORCE: also take entries that are not pending */
};

/* Parses an option of XNACK. Returns the number of arguments that it takes, or 0 after replying an error. */
static unsigned parse_release_option(struct store_call *call, unsigned at, struct release *release)
{
    const struct iovec option = call->argv[at];
    const bool more = at + 1 < call->argc;
    int64_t number = 0;
    const bool is_number = more && arg_integer(call->argv[at + 1], &number);
    if (arg_is(option, "FORCE")) {
        release->force = true;
        return 1;
    }
    if (more && arg_is(option, "IDS")) {
        if (!is_number || number < 1 || number > INT32_MAX) {
            reply_error(call, "ERR numids must be a positive integer");
        } else if (number > call->argc - at - 2) {
            reply_error(call, "ERR number of IDs doesn't match numids");
        } else {
            release->ids = (struct stream_ids){call->argv + at + 2, (unsigned)number};
            return 2 + release->ids.n;
        }
    } else if (!more || !arg_is(option, "RETRYCOUNT")) {
        reply_error(call, "ERR Unrecognized XNACK option '%.*s'", (int)option.iov_len, (const char *)option.iov_base);
    } else if (!is_number) {
        reply_not_integer(call);
    } else if (number < 0) {
        reply_error(call, "ERR Invalid RETRYCOUNT value, must be >= 0");
    } else {
        release->deliveries = number;
        return 2;
    }
    return 0;
}

/* Parses the arguments of XNACK. Returns false after replying an error. */
static bool parse_release(struct store_call *call, struct release *release)
{
    const struct iovec mode = call->argv[3];
    *release = (struct release){.mode = arg_is(mode, "SILENT") ? RELEASE_SILENT
                                        : arg_is(mode, "FAIL") ? RELEASE_FAIL
                                                               : RELEASE_FATAL,
                                .deliveries = -1};
    if (release->mode == RELEASE_FATAL && !arg_is(mode, "FATAL")) {
        reply_error(call, "ERR mode must be SILENT, FAIL, or FATAL");
        return false;
    }
    for (unsigned at = 4, n; at < call->argc; at += n) {
        n = parse_release_option(call, at, release);
        if (n == 0) {
            return false;
        }
    }
    if (release->ids.n == 0) {
        reply_error(call, "ERR syntax error, expected IDS keyword");
        return false;
    }
    return stream_ids_check(call, release->ids);
}

/* Releases one entry from its consumer. Returns false if the entry is not pending, and can't be made pending. */
static bool release_one(struct value_change *stream, const struct release *release, uint64_t group, struct stream_id id)
{
    struct stream_pending pending;
    struct cursor entry;
    const bool is_pending = stream_pending_find(&stream->value, group, id, &pending);
    if (!is_pending && (!release->force || !stream_seek(&stream->value, id, &entry))) {
        return false;
    }
    pending = (struct stream_pending){
        .group = group, .id = id, .consumer = group, .deliveries = is_pending ? pending.deliveries : 0};
    if (release->deliveries >= 0) {
        pending.deliveries = (uint64_t)release->deliveries;
    } else if (release->mode == RELEASE_FATAL) {
        pending.deliveries = INT64_MAX;
    } else if (release->mode == RELEASE_SILENT && pending.deliveries > 0) {
        pending.deliveries--;
    }
    pending.sequence = stream_queue_sequence(&stream->value, &pending);
    stream_pending_write(stream, &pending);
    return true;
}

void cmd_xnack(struct store_call *call)
{
    struct value_change stream;
    struct stream_group group;
    struct release release;
    int64_t released = 0;
    if (!collection_change(call, call->argv[1], KEYSPACE_STREAM, &stream)) {
        return;
    }
    if (!stream_group_find(&stream.value, call->argv[2], &group)) {
        stream_reply_no_group(call, call->argv[1], call->argv[2]);
        return;
    }
    if (!parse_release(call, &release)) {
        return;
    }
    for (unsigned i = 0; i < release.ids.n; i++) {
        released += release_one(&stream, &release, group.number, stream_ids_at(release.ids, i));
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_KEY);
    }
    value_change_end(&stream, STORE_EVENT_XNACK);
    reply_integer(call, released);
}
