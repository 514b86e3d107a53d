#include "cmd/lockstepd/session/waiting/since.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/feed/reader.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/session/messages/tracking.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/source.h"

/* After this wait all keys are invalidated: the node has no leader, is still starting, or is too slow. */
#define WAIT_MS_MAX 5000u
#define MESSAGE_BYTES ((size_t)256 * 1024)
/* With more bytes of changed names than this, invalidating all keys is less work. */
#define INVALIDATED_BYTES_MAX ((size_t)8 * 1024 * 1024)
#define SEEN 1024u

struct since {
    struct wait wait; /* must be first; its arguments are the prefixes */
    struct feed_reader reader;
    struct group *group; /* the group of the keys, or NULL if they belong to several groups */
    uint64_t asked_us;   /* when the command arrived, by the env's clock */
    uint64_t n_names;    /* the number of names in search.entries that are not sent yet */
    size_t told_bytes;
    bool is_now;   /* the client only asks for the position */
    bool all;      /* any key may have changed */
    bool has_gone; /* the client has disconnected */
    /* The positions of names in the current message, so that a key that changes often appears only once in it. */
    struct seen_name {
        size_t at, len; /* `len` is 0 if this entry is free */
    } seen[SEEN];
};

/* --- Positions ---------------------------------------------------------------------------------------------------- */

static uint32_t mark_of(const struct group *group)
{
    const uint8_t *uuid = group_uuid(group);

    return (uint32_t)uuid[0] << 24 | (uint32_t)uuid[1] << 16 | (uint32_t)uuid[2] << 8 | uuid[3] | 1u;
}

static bool parse_digits(struct iovec text, unsigned base, uint64_t max, uint64_t *number)
{
    char copy[24], *end;

    if (text.iov_len == 0 || text.iov_len >= sizeof copy || !strchr("0123456789abcdef", *(char *)text.iov_base)) {
        return false;
    }
    memcpy(copy, text.iov_base, text.iov_len);
    copy[text.iov_len] = '\0';
    *number = strtoull(copy, &end, (int)base);
    return end == copy + text.iov_len && *number <= max;
}

bool since_parse(struct iovec text, struct since_position *position)
{
    const char *begin = text.iov_base, *at = text.iov_len > 0 ? memchr(begin, '@', text.iov_len) : NULL;
    uint64_t group = 0;

    *position = (struct since_position){.is_now = arg_is(text, "$")};
    if (position->is_now) {
        return true;
    }
    const size_t len = at != NULL ? (size_t)(at - begin) : text.iov_len;
    const struct iovec rest = {(char *)text.iov_base + len + 1, at != NULL ? text.iov_len - len - 1 : 0};
    if (!parse_digits((struct iovec){text.iov_base, len}, 10, INT64_MAX, &position->revision) ||
        (at != NULL && !parse_digits(rest, 16, UINT32_MAX, &group))) {
        return false;
    }
    position->group = (uint32_t)group;
    return true;
}

/* --- Answers ------------------------------------------------------------------------------------------------------ */

static void write_position(struct resp_buffer *out, const struct group *group, uint64_t revision)
{
    char text[40];

    (void)snprintf(text, sizeof text, "%" PRIu64 "@%08" PRIx32, revision, group != NULL ? mark_of(group) : 0);
    resp_write_text(out, text);
}

/* The revision up to which tracking clients have been sent their invalidations. */
static uint64_t present_of(struct group *group)
{
    struct feed_status figures = {.end = 0};

    if (group != NULL) {
        feed_status(group_feed(group), &figures);
    }
    return figures.end;
}

static void invalidate_names(struct since *s)
{
    struct resp_buffer *names = &s->reader.search.entries;

    if (s->n_names > 0) {
        tracking_invalidate(s->wait.session, s->n_names, names->data, names->len);
        s->told_bytes += names->len;
        s->n_names = 0;
        resp_buffer_clear(names);
        memset(s->seen, 0, sizeof s->seen);
    }
}

static bool end_at(struct since *s, uint64_t revision)
{
    write_position(wait_call(&s->wait).out, s->group, revision);
    return true;
}

static bool end_with_all(struct since *s)
{
    tracking_invalidate_all(s->wait.session);
    return end_at(s, present_of(s->group));
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

/* Collects the name of a changed key. May be called on any thread. */
static void take_cb(struct feed_search *search, struct iovec name)
{
    struct since *s = LIST_OWNER(LIST_OWNER(search, struct feed_reader, search), struct since, reader);
    struct resp_buffer *names = &search->entries;

    if (name.iov_base == NULL || names->len > INVALIDATED_BYTES_MAX) {
        s->all = true;
    }
    if (s->all) {
        return;
    }
    struct seen_name *seen = &s->seen[XXH3_64bits(name.iov_base, name.iov_len) % SEEN];
    if (seen->at != 0 && seen->len == name.iov_len && memcmp(names->data + seen->at, name.iov_base, seen->len) == 0) {
        return;
    }
    resp_write_bulk(names, name.iov_base, name.iov_len);
    if (!names->failed) {
        *seen = (struct seen_name){names->len - name.iov_len - 2, name.iov_len};
        s->n_names++;
    }
}

static bool is_current(const struct since *s)
{
    return !source_is_loading(s->group) && replica_fresh_us(group_replica(s->group)) >= s->asked_us;
}

/* True if this node's feed lacks changes that the client needs. */
static bool is_too_old(const struct since *s)
{
    const struct feed_search *search = &s->reader.search;
    bool old = source_is_older(s->group, search->position.revision, present_of(s->group));

    for (unsigned i = 0; i < search->n_prefixes; i++) {
        old = old || search->position.revision < source_came_at(s->group, search->prefixes[i]);
    }
    return old;
}

/* Returns the group of the prefixes, or NULL if they belong to several groups, or to a retired or quarantined one. */
static struct group *find_group(struct node *node, const struct iovec *prefixes, unsigned n)
{
    struct group *group = node_group_of_key(node, prefixes[0]);
    bool fits = !group_is_retired(group) && !replica_is_quarantined(group_replica(group));

    for (unsigned i = 0; i < n && fits; i++) {
        fits = node_group_of_key(node, prefixes[i]) == group && !source_is_divided(node, group, prefixes[i]);
    }
    return fits ? group : NULL;
}

static bool answer_cb(struct wait *wait, bool late)
{
    struct since *s = (struct since *)wait;

    if (s->is_now) {
        return end_at(s, present_of(s->group));
    }
    if (late || s->group == NULL) {
        return end_with_all(s);
    }
    if (feed_reader_is_busy(&s->reader)) {
        return false;
    }
    if (!is_current(s)) {
        return false;
    }
    /* This replica may have lagged when the command arrived, and so lacked a change of prefixes. */
    if (find_group(wait->session->owner->node, s->wait.argv, s->reader.search.n_prefixes) != s->group) {
        return end_with_all(s);
    }
    const enum feed_outcome outcome =
        s->all || is_too_old(s)
            ? FEED_GONE
            : feed_reader_go(&s->reader, wait->session->owner->loop, group_feed(s->group), group_dir(s->group));
    if (outcome == FEED_IN_FILES) {
        return false;
    }
    if (s->all || s->reader.search.entries.failed || outcome == FEED_GONE || s->told_bytes > INVALIDATED_BYTES_MAX) {
        return end_with_all(s);
    }
    if (outcome == FEED_AT_END || s->reader.search.entries.len > MESSAGE_BYTES) {
        invalidate_names(s);
    }
    if (outcome != FEED_AT_END) {
        watchers_again(&wait->session->owner->watchers);
    }
    return outcome == FEED_AT_END && end_at(s, s->reader.search.position.revision);
}

/* --- Begin and end ------------------------------------------------------------------------------------------------ */

static void release_cb(struct wait *wait)
{
    struct since *s = (struct since *)wait;

    s->has_gone = true;
    if (feed_reader_stop(&s->reader)) {
        resp_buffer_fini(&s->reader.search.entries);
        wait_free(wait);
    }
}

static void ready_cb(struct feed_reader *reader)
{
    struct since *s = LIST_OWNER(reader, struct since, reader);

    if (s->has_gone) {
        release_cb(&s->wait);
    }
}

/* Records that the client may cache keys that it has read on an earlier connection. Returns false if memory is
 * exhausted. */
static bool note_copies(struct session *s, struct group *group)
{
    struct session_part *part = group != NULL ? parts_get(s, group) : &s->first;

    if (part != NULL) {
        part->has_copies = true;
        part->flushed_lock = 0;
    }
    return part != NULL;
}

void since_begin(struct call *call, const struct since_position *position, const struct iovec *prefixes, unsigned n)
{
    struct session *session = call->session;
    struct group *group = find_group(session->owner->node, prefixes, n);

    /* With NOLOOP, messages may wait for the replies to earlier requests. The position comes after them. */
    if (position->is_now && tracking_own_changes(session) == NULL) {
        write_position(call->out, group, present_of(group));
        return;
    }
    struct since *s = note_copies(session, group) ? wait_new(session, sizeof *s, prefixes, n) : NULL;
    if (s == NULL) {
        tracking_end(session);
        call_error(call, ERROR_NO_MEMORY);
        return;
    }
    s->reader.ready = ready_cb;
    s->reader.search.prefixes = s->wait.argv;
    s->reader.search.n_prefixes = n;
    s->reader.search.take = take_cb;
    s->reader.search.position = (struct feed_position){position->revision, FEED_ALL_PARTS};
    s->reader.search.count_max = UINT64_MAX;
    s->reader.search.bytes_max = SIZE_MAX;
    s->group = group;
    s->is_now = position->is_now;
    s->all = group != NULL && position->group != 0 && position->group != mark_of(group);
    s->asked_us = group_now_us(session->owner->first_group);
    s->wait.answer = answer_cb;
    s->wait.release = release_cb;
    s->wait.deadline_ms = uv_now(session->owner->loop) + WAIT_MS_MAX;
    s->wait.is_not_yet_blocked = true;
    session_wait(session, &s->wait);
}
