/* The import from running servers. First all keys are copied. The servers report which of them change meanwhile, and
 * those are copied again, until none is left, or for as long as the operator wants. A key is always copied whole, so it
 * does no harm to copy it twice. With --follow, live_replica.c replays the changes instead where it can. Neither way is
 * exact: tracking does not report SWAPDB, functions and consumer groups, and a replay may go wrong. So functions and
 * streams are copied again at the end, and the comparison repairs the rest: it finds keys that differ or that the
 * cluster lacks, and keys that were copied and are gone from the server. */
#include "cmd/lockstep/redis/servers/live.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/progress.h"

/* The most catch-up rounds without --follow, since clients may change keys faster than they can be copied. */
#define ROUNDS_MAX 20u
#define ROUND_MS 50u
#define NAMES_AT_ONCE 1000u
/* The tolerance for comparing deadlines, since PTTL gives a lifetime as of a moment that is not known exactly. */
#define DEADLINE_SLACK_MS 5000

static volatile sig_atomic_t stopped;

static void stop(int number)
{
    (void)number;
    stopped = 1;
}

/* --- Keys --------------------------------------------------------------------------------------------------------- */

static bool is_missing(const struct rdb_item *item)
{
    return item->type == NULL && item->value.iov_len == 0;
}

static bool remove_key(struct import *import, const struct rdb_item *item)
{
    const struct iovec argv[] = {request_arg("DEL"), item->name};
    return target_add(&import->target, &(struct target_request){.database = item->database, .argv = argv, .argc = 2});
}

bool live_note_written(struct live *live, unsigned database, struct iovec name)
{
    live->has_written[database] = true;
    return unconfirmed_add(&live->copied, database, name);
}

bool live_copy_key(void *ctx, const struct rdb_item *item, unsigned version)
{
    struct live *live = ctx;
    struct import *import = live->import;
    if (is_missing(item)) {
        unconfirmed_remove(&live->copied, item->database, item->name);
        return item->database >= STORE_DATABASES || remove_key(import, item);
    }
    if (import_leaves_out(import, item)) {
        return true;
    }
    const bool is_untold = rdb_type_kind(item->type) == RDB_STREAM && live->mode == LIVE_TRACKING;
    if (!live_note_written(live, item->database, item->name) ||
        (is_untold && !names_add(&live->streams, item->database, item->name))) {
        return import_no_memory(import);
    }
    import->bytes += item->value.iov_len;
    const uint64_t tag = import_remember(import, item, 0);
    return tag != 0 && put_key(&import->put, &import->target, item, version, tag);
}

static bool check_key(void *ctx, const struct rdb_item *item, unsigned version)
{
    struct live *live = ctx;
    if (is_missing(item)) {
        return true;
    }
    if (item->type == NULL || item->database >= STORE_DATABASES) { /* the copy pass has usually counted this key */
        return live->import->passed.strange > 0 || import_leaves_out(live->import, item);
    }
    unconfirmed_remove(&live->copied, item->database, item->name);
    return import_check_key(live->import, item, version);
}

/* Adds the names of changed keys to live->changed. With `all`, no change before this call is missed. */
static bool collect_changes(struct live *live, bool all)
{
    bool ok = live->mode == LIVE_TRACKING || live_replica_advance(live, all);
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        ok = source_changed(&live->servers[i].source, &live->changed, all);
    }
    return ok;
}

/* Reads those of the keys in `names` that this server owns. */
static bool read_owned(struct live *live, unsigned server, const struct names *names,
                       const struct source_reader *reader)
{
    struct name owned[NAMES_AT_ONCE];
    bool ok = true;
    for (size_t at = 0; ok && at < names->n;) {
        const unsigned database = names->at[at].database;
        size_t n = 0;
        for (; at < names->n && n < NAMES_AT_ONCE && names->at[at].database == database; at++) {
            owned[n] = names->at[at];
            n += topology_owner(&live->topology, owned[n].text) == server;
        }
        ok = source_read(&live->servers[server].source, owned, n, reader) && collect_changes(live, false);
    }
    return ok;
}

/* Reads the named keys, which may be in any database of any server, and calls `each` for them. */
static bool read_names(struct live *live, const struct names *names,
                       bool (*each)(void *, const struct rdb_item *, unsigned))
{
    const struct source_reader reader = {.each = each, .ctx = live, .ledgers = &live->ledgers};
    bool ok = true;
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        ok = read_owned(live, i, names, &reader);
    }
    return ok && target_finish(&live->import->target);
}

/* --- All keys ----------------------------------------------------------------------------------------------------- */

static bool pass_database(struct live *live, struct source *source, unsigned database,
                          const struct source_reader *reader, struct progress *progress)
{
    char cursor[SOURCE_CURSOR_MAX] = "0";
    struct names names = {0};
    bool ok = true;
    do {
        ok = source_scan(source, database, cursor, &names) && source_read(source, names.at, names.n, reader) &&
             collect_changes(live, false);
        progress->done += names.n;
        progress->n += names.n;
        progress->of = progress->of > progress->done ? progress->of : progress->done;
        if (!live->import->quiet) {
            progress_bar(progress);
        }
        names_clear(&names);
    } while (ok && stopped == 0 && strcmp(cursor, "0") != 0);
    live->is_cut = live->is_cut || strcmp(cursor, "0") != 0;
    return ok;
}

/* Notes the databases that are in use, and adds up the keys of all servers. */
static bool count_keys(struct live *live, uint64_t *keys)
{
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct source *source = &live->servers[i].source;
        if (!source_sizes(source)) {
            return false;
        }
        for (unsigned database = 0; database < SOURCE_DATABASES; database++) {
            *keys += source->keys[database];
            live->was_used[database] = live->was_used[database] || source->keys[database] > 0;
        }
    }
    return true;
}

static bool pass(struct live *live, bool (*each)(void *, const struct rdb_item *, unsigned), const char *things)
{
    const struct source_reader reader = {.each = each, .ctx = live, .ledgers = &live->ledgers};
    struct progress progress = {.begun_ms = now_ms(), .things = things};
    bool ok = count_keys(live, &progress.of);
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct source *source = &live->servers[i].source;
        for (unsigned database = 0; ok && database < SOURCE_DATABASES; database++) {
            if (source->keys[database] > 0 && stopped != 0) {
                live->is_cut = true;
            } else if (source->keys[database] > 0) {
                ok = pass_database(live, source, database, &reader, &progress);
            }
        }
    }
    return ok && target_finish(&live->import->target);
}

/* --- Changes ------------------------------------------------------------------------------------------------------ */

/* Tracking reports the name of a key, but not its database. So the name is looked up in all databases that the source
 * or the cluster uses. */
static bool copy_changed(struct live *live)
{
    struct names names = live->changed;
    uint64_t keys = 0;
    live->changed = (struct names){0};
    bool ok = count_keys(live, &keys);
    for (unsigned database = 0; ok && database < SOURCE_DATABASES; database++) {
        if (!live->was_used[database] && (database >= STORE_DATABASES || !live->has_written[database])) {
            continue;
        }
        for (size_t i = 0; i < names.n; i++) {
            names.at[i].database = database;
        }
        ok = read_names(live, &names, live_copy_key);
    }
    names_clear(&names);
    return ok;
}

/* Copies changed keys until none is left, for at most ROUNDS_MAX rounds. */
static bool catch_up(struct live *live)
{
    import_copy_begin(live->import);
    for (unsigned round = 0; round < ROUNDS_MAX; round++) {
        if (!collect_changes(live, true)) {
            return false;
        }
        if (live->changed.n == 0) {
            return true;
        }
        if (!copy_changed(live)) {
            return false;
        }
    }
    return true;
}

static bool follow(struct live *live)
{
    struct sigaction action = {.sa_handler = stop};
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    progress_clear();
    fputs(
        "lockstep import: the cluster has all keys, and follows their changes. To move over, stop the clients of the\n"
        "old server, then end this command with Ctrl-C: it copies what is left, and compares all keys\n",
        stderr);
    if (live->ledgers.n > 0) {
        import_fail("note: ledgers are copied only then");
    }
    while (stopped == 0) {
        const uint64_t before = live->changes;
        if (!collect_changes(live, live->mode == LIVE_TRACKING)) {
            return false;
        }
        live->changes += live->changed.n;
        if (live->changed.n > 0 && !copy_changed(live)) {
            return false;
        }
        if (live->changes == before) {
            pause_ms(ROUND_MS);
        }
    }
    stopped = 0;
    fprintf(stderr, "lockstep import: %" PRIu64 " changes were copied\n", live->changes);
    return true;
}

/* --- Comparing ---------------------------------------------------------------------------------------------------- */

/* Copies and compares the differing keys again: a client may have changed them between copy and comparison. */
static bool check_again(struct live *live, struct names *differing, bool last)
{
    struct names names = *differing;
    *differing = (struct names){0};
    import_copy_begin(live->import);
    bool ok = read_names(live, &names, live_copy_key);
    import_check_begin(live->import);
    live->import->again = last ? NULL : differing;
    ok = ok && read_names(live, &names, check_key);
    names_clear(&names);
    return ok;
}

/* Adds the keys of the cluster that this import has written, and that the comparison has not met in the source. */
static bool find_stale(struct live *live, unsigned database, struct names *stale)
{
    struct target *target = &live->import->target;
    char cursor[SOURCE_CURSOR_MAX] = "0";
    struct reply_item item;
    do {
        const struct iovec argv[] = {request_arg("SCAN"), request_arg(cursor), request_arg("COUNT"),
                                     request_arg("1000")};
        if (!collect_changes(live, false) ||
            !target_call(target, &(struct target_request){.database = database, .argv = argv, .argc = 4}, &item)) {
            return false;
        }
        if (item.type != '*' || !reply_read(&target->inside, &item) || item.len >= sizeof cursor) {
            snprintf(target->error, sizeof target->error, "the cluster refuses SCAN: %.*s",
                     (int)(item.len < 300 ? item.len : 300), item.text);
            return false;
        }
        snprintf(cursor, sizeof cursor, "%.*s", (int)item.len, item.text);
        (void)reply_read(&target->inside, &item); /* the array of names */
        while (reply_read(&target->inside, &item)) {
            const struct iovec name = {.iov_base = (void *)(uintptr_t)item.text, .iov_len = item.len};
            if (unconfirmed_has(&live->copied, database, name) && !names_add(stale, database, name)) {
                return import_no_memory(live->import);
            }
        }
    } while (strcmp(cursor, "0") != 0);
    return true;
}

static bool have_exact_deadlines(const struct live *live)
{
    bool all = true;
    for (unsigned i = 0; i < live->topology.n; i++) {
        all = all && live->servers[i].source.has_exact_deadlines;
    }
    return all;
}

static bool check_all(struct live *live)
{
    struct import *import = live->import;
    struct names differing = {0};
    import_check_begin(import);
    import->again = &differing;
    import->deadline_slack_ms = have_exact_deadlines(live) ? 0 : DEADLINE_SLACK_MS;
    bool ok = pass(live, check_key, "keys checked");
    if (ok && live->is_cut) {
        ok = source_fail_finally(&live->servers[0].source, "stopped: all keys were copied, but not all were compared");
    }
    for (unsigned i = 0; ok && live->copied.n > 0 && i < STORE_DATABASES; i++) {
        ok = !live->has_written[i] || find_stale(live, i, &differing);
    }
    if (ok && differing.n > 0) {
        import_fail("note: %zu keys are copied again, since they differ or have expired meanwhile", differing.n);
    }
    for (unsigned round = 0; ok && differing.n > 0; round++) {
        ok = check_again(live, &differing, round == 2);
    }
    import->again = NULL;
    names_clear(&differing);
    return ok && import_functions_check(import, &live->libraries);
}

/* --- The whole ---------------------------------------------------------------------------------------------------- */

/* Copies the function libraries of all servers. In a Redis Cluster each primary has its own, usually equal ones. */
bool live_copy_functions(struct live *live)
{
    struct names before = live->libraries;
    bool ok = true;
    live->libraries = (struct names){0};
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        struct source *source = &live->servers[i].source;
        struct iovec payload;
        ok = source_functions(source, &payload) &&
             (payload.iov_len == 0 || import_functions_parse(payload, &live->libraries) ||
              source_fail_finally(source, "the reply to FUNCTION DUMP can't be read"));
    }
    ok = ok && import_functions_update(live->import, &before, &live->libraries);
    names_clear(&before);
    return ok;
}

/* Tracking does not report when a consumer group reads or acknowledges. The replication stream of Redis 7.0 lacks a
 * group's count of read entries. */
static bool copy_streams_again(struct live *live)
{
    struct import *import = live->import;
    struct names streams = live->streams;
    const uint64_t keys = import->keys, bytes = import->bytes;
    live->streams = (struct names){0};
    const bool ok = read_names(live, &streams, live_copy_key);
    import->keys = keys;
    import->bytes = bytes;
    names_clear(&streams);
    return ok;
}

/* After --follow the clients move to the cluster: what they write to the server from now on is lost. Keys that only go
 * away are no sign of clients, since they may have expired. */
static bool copy_late_changes(struct live *live)
{
    static const char why[] = "clients wrote to the old server until the end: their later writes are not copied";
    struct import *import = live->import;
    const uint64_t keys = import->keys;
    if (!catch_up(live)) {
        return false;
    }
    if ((import->keys > keys || live->has_late_write) && import->follows) {
        import->incomplete = why;
    } else if (import->keys > keys) {
        import_fail("note: %s. To move clients, use --follow", why);
    }
    return true;
}

/* Asks again where the data is. Slots may have moved while the import followed, but not while it compared. */
static bool renew_topology(struct live *live, bool may_have_moved)
{
    struct source *first = &live->servers[0].source;
    struct topology now;
    bool ok = topology_find(&now, live->query, first->error);
    if (ok && !topology_has_same_servers(&now, &live->topology)) {
        ok = source_fail(first, "the primaries have changed during the import");
    }
    if (ok &&
        (now.is_moving || (!may_have_moved && memcmp(now.owners, live->topology.owners, sizeof now.owners) != 0))) {
        live->import->incomplete = "slots of the Redis Cluster were being migrated: import again when that has ended";
    }
    if (ok) {
        first->error[0] = '\0';
        memcpy(live->topology.owners, now.owners, sizeof now.owners);
    }
    topology_fini(&now);
    return ok;
}

static bool note_parts(struct live *live)
{
    const char *part = live->topology.part;
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct source *source = &live->servers[i].source;
        if (!source_describe(source) || !source_sizes(source)) {
            return false;
        }
        part = source->part != NULL ? source->part : part;
    }
    import_is_part(live->import, part != live->part ? part : NULL);
    live->part = part;
    return true;
}

static bool copy_all(struct live *live)
{
    struct import *import = live->import;
    if (!live_copy_indexes(live)) {
        return false;
    }
    import_copy_begin(import);
    if (!live_copy_functions(live) ||
        !(live->mode == LIVE_TRACKING ? pass(live, live_copy_key, "keys") : live_replica_load(live)) ||
        !catch_up(live) || (import->follows && !follow(live)) || !renew_topology(live, true) || !catch_up(live)) {
        return false;
    }
    live->mode = live->mode == LIVE_REPLAYING ? LIVE_WATCHING : live->mode;
    if (!copy_streams_again(live) || !live_copy_functions(live)) {
        return false;
    }
    import->ended_ms = now_ms();
    if ((import->checks && !check_all(live)) || !copy_late_changes(live)) {
        return false;
    }
    live_copy_ledgers(live);
    return live_copy_indexes(live) && renew_topology(live, false) && note_parts(live);
}

/* --- Before the first key ----------------------------------------------------------------------------------------- */

static void keep_alive(void *owner)
{
    struct live *live = owner;
    for (unsigned i = 0; i < live->topology.n; i++) {
        source_keep_alive(&live->servers[i].source);
    }
}

static bool open_servers(struct live *live)
{
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct live_server *server = &live->servers[i];
        server->access = live->query->access;
        server->access.address = live->topology.servers[i];
        if (!source_open(&server->source, &server->access, live->query->timeout_ms) ||
            !source_is_readable(&server->source)) {
            return false;
        }
    }
    return note_parts(live);
}

/* Chooses between replaying and tracking. Replaying requires the final comparison, which repairs its mistakes. */
static bool choose_mode(struct live *live)
{
    const struct import *import = live->import;
    if (import->follows && import->checks && !import->avoids_psync && live_replica_open(live)) {
        live->mode = LIVE_REPLAYING;
        return true;
    }
    for (unsigned i = 0; i < live->topology.n; i++) {
        struct source *source = &live->servers[i].source;
        if (source_track(source)) {
            continue;
        }
        if (import->follows) {
            import_fail("%s. --follow needs HELLO 3 and CLIENT TRACKING, or PSYNC and the comparison. Allow them, or "
                        "stop the clients "
                        "and import without --follow",
                        source->error);
            return false;
        }
        import_fail("warning: the server does not report changes, so stop its clients before the import (%s)",
                    source->error);
        source->error[0] = '\0';
    }
    return true;
}

/* Reads the servers' users. Without --users they are only counted, and a refusal is ignored. */
static bool read_users(struct live *live, struct names *users)
{
    static const char *const list[] = {"ACL", "LIST", NULL};
    struct reply_cursor reply;
    struct reply_item line;
    bool ok = true;
    for (unsigned i = 0; ok && i < live->topology.n; i++) {
        ok = source_ask_array(&live->servers[i].source, list, &reply);
        while (ok && reply_read(&reply, &line)) {
            ok = names_add(users, 0, reply_item_bytes(&line)) || import_no_memory(live->import);
        }
        if (!ok && !live->import->copies_users) {
            live->servers[i].source.error[0] = '\0';
        }
    }
    if (!live->import->copies_users && users->n > 1) {
        import_fail("note: the server has users besides `default`. They are copied only with --users");
    }
    return ok || !live->import->copies_users;
}

/* Prints the error of the first failed server, or else that of the cluster. Returns false. */
static bool print_error(const struct live *live, const char *advice)
{
    for (unsigned i = 0; i < live->topology.n; i++) {
        const struct source *source = &live->servers[i].source;
        if (source->error[0] != '\0') {
            import_fail("%s%s", source->error, source->error_is_final ? "" : advice);
            return false;
        }
    }
    import_fail("%s%s", live->import->target.error, advice);
    return false;
}

/* Runs the import, or prints an error and returns false. Users come last, since they may lock this command out. */
static bool run(struct live *live, struct names *users)
{
    static const char again[] =
        ". Run the command again with --replace. Keys that were deleted there meanwhile stay in the cluster";
    struct import *import = live->import;
    if (!open_servers(live) || !read_users(live, users) || !target_find_shards(&import->target)) {
        return print_error(live, "");
    }
    return (import->replaces || import_cluster_is_empty(import)) &&
           (!import->copies_users || import_users_check(import, users)) && choose_mode(live) &&
           (copy_all(live) || print_error(live, again)) && (!import->copies_users || import_users_put(import, users));
}

int import_live(struct import *import, const struct topology_query *from)
{
    struct live live = {.import = import, .query = from};
    struct names users = {0};
    char error[SOURCE_ERROR_MAX];
    bool ok = topology_find(&live.topology, from, error);
    import->begun_ms = now_ms();
    live.servers = ok ? calloc(live.topology.n, sizeof *live.servers) : NULL;
    if (live.servers == NULL) {
        import_fail("%s", ok ? "not enough memory" : error);
        topology_fini(&live.topology);
        return EXIT_FAILED;
    }
    import->target.waits = keep_alive;
    import->target.owner = &live;
    ok = run(&live, &users);
    import->target.waits = NULL;
    import->target.owner = NULL;
    progress_clear();
    live_replica_close(&live);
    for (unsigned i = 0; i < live.topology.n; i++) {
        source_close(&live.servers[i].source);
    }
    free(live.servers);
    topology_fini(&live.topology);
    names_clear(&users);
    names_clear(&live.changed);
    names_clear(&live.streams);
    names_clear(&live.ledgers);
    names_clear(&live.libraries);
    names_clear(&live.indexes);
    names_clear(&live.aliases);
    names_clear(&live.definitions);
    unconfirmed_fini(&live.copied);
    return ok ? EXIT_OK : EXIT_FAILED;
}
