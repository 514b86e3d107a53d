/* ZSCAN. A cursor is a hash of names. So a member is found even if its score changes between two steps. */
#include <math.h>

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/number.h"
#include "store/commands/keys/scan.h"
#include "store/value/zset.h"

/* The index maps a name's hash to a score, and the member is then searched among those of this score. If more members
 * than this share it, the call scans the whole set instead. Such a call covers at least 1/LONG_STEP_PART of the set, so
 * that a full scan does not take too long. */
#define SCORE_MEMBERS_MAX 512u
#define LONG_STEP_PART 256u
/* Finding a member by its hash costs about as much as looking at this many. The choice decides the order of a reply,
 * which an idempotency record may hold: so it has a feature level. */
#define LOOKUP_MEMBERS 24u

/* Redis's bound for scores that are kept as integers, half of INT64_MAX. */
#define INTEGER_MAX 4611686018427387904.0

struct scan {
    struct store_call *call;
    struct value zset;
    struct scan_filter filter;
    uint64_t from, to; /* the range of hashes of this step, which has no end if `to` is 0 */
    bool scans_all;
    bool is_listpack;
    size_t n; /* replies so far */
};

static bool is_in_step(const struct scan *scan, uint64_t hash)
{
    return hash >= scan->from && (scan->to == 0 || hash < scan->to);
}

/* Replies a score as text in both protocols. Integers are written in full if Redis stores them as integers. */
static void reply_score(const struct scan *scan, double score)
{
    char text[NUMBER_DOUBLE_BYTES_MAX];
    const bool as_integer = scan->is_listpack && fabs(score) <= INTEGER_MAX && score == trunc(score);
    const size_t len = as_integer ? number_format_integer((int64_t)score, text) : number_format_double(score, text);
    reply_bulk(scan->call, (struct iovec){text, len});
}

static void reply_wanted(struct scan *scan, const struct zset_member *member)
{
    if (!scan_wants(scan->call->store, &scan->filter, member->name)) {
        return;
    }
    reply_bulk(scan->call, member->name);
    scan->n++;
    if (!scan->filter.names_only) {
        reply_score(scan, member->score);
        scan->n++;
    }
}

/* --- How far the step goes ---------------------------------------------------------------------------------------- */

static uint64_t members_of_score(const struct value *zset, double score)
{
    struct cursor cursor;
    const uint64_t before = zset_seek(zset, &(struct zset_border){.score = score}, &cursor);
    return zset_seek(zset, &(struct zset_border){.score = score, .after = true}, &cursor) - before;
}

/* Sets `to` after about `count` members, never between equal hashes. Returns false if two members have the same hash,
 * or too many have the same score. */
static bool find_end(struct scan *scan, uint64_t count)
{
    struct cursor cursor;
    uint64_t last = 0;
    bool more = zset_hashed_seek(&scan->zset, scan->from, &cursor);
    scan->to = 0;
    for (uint64_t n = 0; more && keyspace_should_continue(scan->call->store, KEYSPACE_WORK_ELEMENT); n++) {
        uint64_t hash;
        double score;
        zset_hashed_read(&cursor, &hash, &score);
        if (n >= count && hash != last) {
            scan->to = hash;
            return true;
        }
        /* Members with one hash may come in any order, and all replicas must reply alike. */
        if (!scan->scans_all && ((n > 0 && hash == last) || members_of_score(&scan->zset, score) > SCORE_MEMBERS_MAX)) {
            return false;
        }
        last = hash;
        more = cursor_next(&cursor);
    }
    return true;
}

/* --- Members ------------------------------------------------------------------------------------------------------ */

static void reply_hashed(struct scan *scan, uint64_t hash, double score)
{
    struct cursor cursor;
    struct zset_member member;
    (void)zset_seek(&scan->zset, &(struct zset_border){.score = score}, &cursor);
    for (bool more = true; more; more = cursor_next(&cursor)) {
        zset_member_read(&member, cursor.element);
        if (member.score != score) {
            return;
        }
        if (zset_hash(&scan->zset, member.name) == hash) {
            reply_wanted(scan, &member);
        }
    }
}

static void reply_each(struct scan *scan)
{
    struct cursor cursor;
    uint64_t last_hash = 0;
    double last_score = 0;
    bool first = true;
    for (bool more = zset_hashed_seek(&scan->zset, scan->from, &cursor); more; more = cursor_next(&cursor)) {
        uint64_t hash;
        double score;
        zset_hashed_read(&cursor, &hash, &score);
        if (!is_in_step(scan, hash) || !keyspace_should_continue(scan->call->store, KEYSPACE_WORK_KEY)) {
            return;
        }
        /* reply_hashed replies all members with this hash and score, so call it only once for them. */
        if (first || hash != last_hash || score != last_score) {
            reply_hashed(scan, hash, score);
        }
        first = false;
        last_hash = hash;
        last_score = score;
    }
}

static void reply_all(struct scan *scan)
{
    struct cursor cursor;
    struct zset_member member;
    for (bool more = value_at(&scan->zset, 0, &cursor); more; more = cursor_next(&cursor)) {
        zset_member_read(&member, cursor.element);
        if (is_in_step(scan, zset_hash(&scan->zset, member.name))) {
            reply_wanted(scan, &member);
        }
        if (!keyspace_should_continue(scan->call->store, KEYSPACE_WORK_ELEMENT)) {
            return;
        }
    }
}

void cmd_zscan(struct store_call *call)
{
    struct scan scan = {.call = call, .scans_all = true};
    char text[NUMBER_INTEGER_BYTES_MAX];
    int64_t count = 0;
    if (!scan_cursor_parse(call, 2, &scan.from) || !collection_read(call, call->argv[1], KEYSPACE_ZSET, &scan.zset)) {
        return;
    }
    /* Redis doesn't parse the options if there is no such key. */
    if (scan.zset.count > 0 && !scan_options_parse(call, 3, SCAN_ZSET, &scan.filter, &count)) {
        return;
    }
    scan.is_listpack = scan.zset.type->encoding(&scan.zset)[0] == 'l';
    if (scan.zset.large == NULL) {
        scan.from = 0; /* a small set is returned in one call */
    } else {
        const uint64_t long_step = scan.zset.count / LONG_STEP_PART;
        scan.scans_all =
            (uint64_t)count >= (call->level >= LEVEL_ZSCAN_LOOKUPS ? scan.zset.count / LOOKUP_MEMBERS : long_step);
        if (!find_end(&scan, (uint64_t)count)) {
            scan.scans_all = true;
            (void)find_end(&scan, (uint64_t)count > long_step ? (uint64_t)count : long_step);
        }
    }
    reply_array(call, 2);
    reply_bulk(call, (struct iovec){text, number_format_integer((int64_t)scan.to, text)});
    reply_array_open(call);
    (scan.scans_all ? reply_all : reply_each)(&scan);
    reply_array_close(call, scan.n);
}
