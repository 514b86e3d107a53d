#include "cmd/lockstepd/session/waiting/follow.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/errors/errors.h"
#include "cmd/lockstepd/feed/name.h"
#include "cmd/lockstepd/feed/reader.h"
#include "cmd/lockstepd/node/groups/group.h"
#include "cmd/lockstepd/session/permissions.h"
#include "cmd/lockstepd/session/session.h"
#include "cmd/lockstepd/session/waiting/block.h"
#include "cmd/lockstepd/session/waiting/source.h"
#include "consensus/plant.h"

/* The approximate limit of a reply, however many events the client asks for. */
#define REPLY_BYTES ((size_t)1024 * 1024)

struct feed_client {
    struct wait wait; /* must be first */
    struct feed_listener listener;
    struct executor *awaits; /* the executor of executor_await_changes, or NULL before the first wait */
    struct group *group;
    struct iovec name;   /* the stream's name, which points into argv */
    struct iovec prefix; /* the prefix of the keys, which points into argv */
    struct feed_reader reader;
    bool from_now;  /* the client gave $, and the search has not begun */
    bool has_place; /* `from` is valid */
    uint64_t from;  /* the revision that the client knows */
    bool has_gone;  /* the client has disconnected */
};

bool follow_is_wanted(const struct command_entry *entry, const struct iovec *argv, unsigned argc)
{
    unsigned n = 0, at;
    bool found = false;

    if (!store_command_has(entry->row, TRAIT_RELATIVE_IDS)) {
        return false;
    }
    at = store_command_streams(argv, argc, &n);
    for (unsigned i = 0; at != 0 && i < n && !found; i++) {
        found = feed_name_is(argv[at + i]);
    }
    return found;
}

/* --- Answers ------------------------------------------------------------------------------------------------------ */

static void feed_client_free(struct feed_client *f)
{
    resp_buffer_fini(&f->reader.search.entries);
    wait_free(&f->wait);
}

static void release_cb(struct wait *wait)
{
    struct feed_client *f = (struct feed_client *)wait;

    list_remove(&f->listener.link);
    if (f->awaits != NULL) {
        executor_await_changes(f->awaits, false);
    }
    f->has_gone = true;
    if (feed_reader_stop(&f->reader)) {
        feed_client_free(f);
    }
}

/* Ends the command with an error, because the client's position is no longer in the feed. */
static void end_too_old(struct feed_client *f, uint64_t gone, uint64_t now)
{
    char text[160];

    if (PLANT(PLANT_FEED_RESTORED)) {
        f->from_now = true;
        f->has_place = false;
        wait_go(&f->wait);
        return;
    }
    (void)snprintf(text, sizeof text, ERROR_COMPACTED, gone, now);
    wait_fail(&f->wait, text);
}

static void write_mark(struct resp_buffer *out, uint64_t revision)
{
    char id[32];

    (void)snprintf(id, sizeof id, "%" PRIu64 "-0", revision);
    resp_write_array(out, 2);
    resp_write_text(out, id);
    resp_write_array(out, 4);
    resp_write_text(out, "op");
    resp_write_text(out, "mark");
    resp_write_text(out, "left");
    resp_write_text(out, "0");
}

/* True if nothing was found, but the client can resume from a later position. A client that gave $ has no position yet,
 * so any is later. */
static bool has_moved(const struct feed_client *f)
{
    return f->wait.is_blocking && (!f->has_place || f->reader.search.position.revision > f->from);
}

static void answer(struct feed_client *f)
{
    const struct call call = wait_call(&f->wait);
    const uint64_t n = f->reader.search.count;

    if (f->reader.search.entries.failed) {
        wait_fail(&f->wait, ERROR_NO_MEMORY);
        return;
    }
    if (n == 0 && !has_moved(f)) {
        resp_write_null_array(call.out, call.proto);
        wait_end(&f->wait);
        return;
    }
    if (call.proto == 3) {
        resp_write_map(call.out, 3, 1);
    } else {
        resp_write_array(call.out, 1);
        resp_write_array(call.out, 2);
    }
    resp_write_bulk(call.out, f->name.iov_base, f->name.iov_len);
    resp_write_array(call.out, n > 0 ? n : 1);
    if (n > 0) {
        resp_buffer_append(call.out, f->reader.search.entries.data, f->reader.search.entries.len);
    } else {
        write_mark(call.out, f->reader.search.position.revision);
    }
    wait_end(&f->wait);
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

static void searched_cb(struct feed_reader *reader)
{
    struct feed_client *f = LIST_OWNER(reader, struct feed_client, reader);

    if (f->has_gone) {
        (void)feed_reader_stop(reader);
        feed_client_free(f);
    } else {
        wait_go(&f->wait);
    }
}

static void wait_on(struct feed_client *f)
{
    if (f->reader.search.count > 0 || !f->wait.is_blocking || f->wait.late) {
        answer(f);
        return;
    }
    feed_listen(group_feed(f->group), &f->listener);
    if (f->awaits == NULL) {
        f->awaits = group_executor(f->group);
        executor_await_changes(f->awaits, true);
    }
    wait_park(&f->wait, false);
}

/* Returns the reason why the client can't follow the feed on this node, or NULL if it can. */
static const char *find_refusal(struct feed_client *f)
{
    struct session *s = f->wait.session;
    const char *error =
        f->wait.error != NULL ? f->wait.error : permissions_check_deferred(s, f->wait.argv, f->wait.argc);

    f->group = node_group_of_key(s->owner->node, f->prefix);
    if (error != NULL) {
        return error;
    }
    if (session_forwards(s)) {
        return ERROR_PER_SHARD; /* the client began to wait while the cluster had one shard */
    }
    if (group_is_retired(f->group)) {
        return ERROR_RETIRED;
    }
    if (replica_is_removed(group_replica(f->group))) {
        return ERROR_REMOVED;
    }
    if (replica_is_quarantined(group_replica(f->group))) {
        return ERROR_DISPUTED;
    }
    if (source_is_loading(f->group)) {
        return ERROR_LOADING;
    }
    return source_is_divided(s->owner->node, f->group, f->prefix) ? ERROR_FEED_DIVIDED : NULL;
}

static void poll_feed(struct feed_client *f)
{
    struct feed *feed = group_feed(f->group);
    struct feed_status figures;

    feed_status(feed, &figures);
    if (!figures.is_on) {
        wait_fail(&f->wait, ERROR_FEED_OFF);
        return;
    }
    if (f->from_now) {
        f->from_now = false;
        f->reader.search.position = (struct feed_position){figures.end, FEED_ALL_PARTS};
    }
    const uint64_t came = source_came_at(f->group, f->prefix);
    if (f->reader.search.position.revision < came) {
        end_too_old(f, came, figures.end);
        return;
    }
    if (f->has_place && source_is_older(f->group, f->from, figures.end)) {
        end_too_old(f, figures.end, figures.end);
        return;
    }
    const struct session *s = f->wait.session;
    f->reader.search.hidden_databases = acl_check_feed(
        s->login.user, s->owner->commands, &(struct store_queued){f->wait.argv, f->wait.argc, s->settings.database});
    switch (feed_reader_go(&f->reader, s->owner->loop, feed, group_dir(f->group))) {
    case FEED_ENOUGH:
        answer(f);
        break;
    case FEED_AT_END:
        wait_on(f);
        break;
    case FEED_MORE:
        wait_go(&f->wait);
        break;
    case FEED_IN_FILES: /* searched_cb will continue */
        break;
    case FEED_GONE:
        end_too_old(f, figures.begin, figures.end);
        break;
    }
}

static void try_cb(struct wait *wait)
{
    struct feed_client *f = (struct feed_client *)wait;

    list_remove(&f->listener.link);
    const char *error = find_refusal(f);
    if (error != NULL) {
        wait_fail(&f->wait, error);
    } else {
        poll_feed(f);
    }
}

static void ready_cb(struct feed_listener *listener)
{
    wait_wake(&LIST_OWNER(listener, struct feed_client, listener)->wait);
}

/* --- The command -------------------------------------------------------------------------------------------------- */

/* Parses a position: "$", "REVISION-PART", or "REVISION", which stands for all parts of that revision. */
static bool parse_position(struct feed_client *f, struct iovec text)
{
    struct feed_position *position = &f->reader.search.position;
    const char *dash = text.iov_len > 0 ? memchr(text.iov_base, '-', text.iov_len) : NULL;
    const size_t len = dash != NULL ? (size_t)(dash - (const char *)text.iov_base) : text.iov_len;

    f->from_now = arg_is(text, "$");
    if (f->from_now) {
        return true;
    }
    if (!arg_digits((struct iovec){text.iov_base, len}, &position->revision)) {
        return false;
    }
    f->from = position->revision;
    f->has_place = true;
    position->part = FEED_ALL_PARTS;
    if (dash == NULL) {
        return true;
    }
    const struct iovec rest = {(char *)text.iov_base + len + 1, text.iov_len - len - 1};
    return arg_digits(rest, &position->part);
}

/* Parses the arguments. Returns the text of an error, or NULL on success. */
static const char *parse(struct feed_client *f, unsigned keys, unsigned n)
{
    int64_t count;

    f->reader.search.count_max = UINT64_MAX;
    f->reader.search.bytes_max = REPLY_BYTES;
    if (n != 1) {
        return "ERR a change feed is read alone: name one stream";
    }
    for (unsigned i = 1; i + 1 < keys; i += 2) {
        if (arg_is(f->wait.argv[i], "COUNT")) {
            if (!arg_integer(f->wait.argv[i + 1], &count)) {
                return "ERR value is not an integer or out of range";
            }
            f->reader.search.count_max = count > 0 ? (uint64_t)count : UINT64_MAX;
        } else if (!arg_is(f->wait.argv[i], "BLOCK")) {
            return "ERR syntax error";
        }
    }
    f->name = f->wait.argv[keys];
    f->prefix = feed_name_prefix(f->name);
    f->reader.search.prefixes = &f->prefix;
    f->reader.search.n_prefixes = 1;
    return parse_position(f, f->wait.argv[keys + 1]) ? NULL
                                                     : "ERR Invalid stream ID specified as stream command argument";
}

static void follow(struct call *call)
{
    struct feed_client *f = wait_new_for(call, sizeof *f);
    unsigned n = 0;

    if (f == NULL) {
        return;
    }
    f->listener.ready = ready_cb;
    f->reader.ready = searched_cb;
    list_init(&f->listener.link);
    const unsigned keys = store_command_streams(f->wait.argv, f->wait.argc, &n);
    const char *error = parse(f, keys, n);
    if (error == NULL) {
        error = wait_set_blocking(&f->wait, call->command->row);
    }
    if (error != NULL) {
        call_error(call, "%s", error);
        feed_client_free(f);
        return;
    }
    f->wait.run = try_cb;
    f->wait.release = release_cb;
    session_wait(call->session, &f->wait);
}

void run_xread(struct call *call)
{
    if (follow_is_wanted(call->command, call->argv, call->argc)) {
        follow(call);
    } else {
        run_blocking(call);
    }
}
