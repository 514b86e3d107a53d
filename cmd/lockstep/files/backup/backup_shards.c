/* One attempt: find the leaders and connect to them, send HOLD to all, read all replies, send CUT to all, read all
 * replies, and check that each slot has one owner. Writes wait only from HOLD until CUT arrives. */
#include "cmd/lockstep/files/backup/backup_shards.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "cmd/files/commits.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"

/* How long attempts are retried if they fail at once, and how long while a leader is busy with another snapshot. */
#define RETRY_MS 60000u
#define RETRY_BUSY_MS 3600000u
#define PAUSE_MS_MIN 50u
#define PAUSE_MS_MAX 2000u
/* A caller that can do without a leader waits for one for this many timeouts. */
#define LEADER_TIMEOUTS 3u
/* The limit on failed attempts that have taken snapshots. */
#define ATTEMPTS_MAX 5u

struct leader {
    unsigned number; /* the number of the leader's shard */
    struct connection *connection;
    struct slot_set given, ready;
};

struct attempt {
    struct fetch *fetch;
    struct backup_set *set;
    struct shard_snapshot *cuts;
    struct leader leaders[STORE_SHARDS_MAX];
    struct commits commits;
    bool has_cut, is_busy, is_hopeless;
};

static bool fail(struct attempt *a, unsigned i, const char *format, ...) __attribute__((format(printf, 3, 4)));
static bool fail(struct attempt *a, unsigned i, const char *format, ...)
{
    char why[400];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(why, sizeof why, format, args);
    va_end(args);
    (void)snprintf(a->fetch->error, sizeof a->fetch->error, "shard %.63s: %s", a->cuts[i].name, why);
    return false;
}

static bool text_read(struct reply_cursor *cursor, char *text, size_t capacity)
{
    struct reply_item item;

    return reply_read(cursor, &item) && item.type == '$' && !item.is_null && item.len < capacity &&
           snprintf(text, capacity, "%.*s", (int)item.len, item.text) >= 0;
}

static bool slots_read(struct reply_cursor *cursor, struct slot_set *slots)
{
    struct reply_item item;

    *slots = (struct slot_set){0};
    return reply_read(cursor, &item) && item.type == '$' && !item.is_null &&
           (item.len == 0 || slot_set_parse(slots, reply_item_bytes(&item)));
}

/* --- The leaders -------------------------------------------------------------------------------------------------- */

/* Asks the seeds in turn, and returns the number of shards, leaving `ask->reply` positioned after it. A seed that knows
 * none may lag, or be partitioned, so the result is 0 only if no seed names a shard. The caller calls ask_fini. */
static int64_t ask_for_shards(struct ask *ask, const struct seeds *seeds, const char *group, unsigned timeout_ms)
{
    const char *words[5] = {"LOCKSTEP", "SNAPSHOT", "SHARDS"};
    struct reply_item item;
    int64_t n = 0;

    *ask = (struct ask){.argc = group_append_args(words, 3, group), .argv = words, .timeout_ms = timeout_ms};
    for (unsigned i = 0; i < seeds->n && n == 0; i++) {
        n = ask_item(ask, &seeds->at[i], &item) && item.type == '*' ? item.integer : 0;
    }
    ask->argv = NULL;
    return n;
}

bool backup_shards_exist(const struct seeds *seeds, unsigned timeout_ms)
{
    struct ask ask;
    const int64_t n = ask_for_shards(&ask, seeds, "", timeout_ms);

    ask_fini(&ask);
    return n > 0;
}

static bool leader_read(struct attempt *a, unsigned i, struct reply_cursor *cursor)
{
    struct shard_snapshot *cut = &a->cuts[i];
    struct reply_item item;
    uint64_t number = 0, port = 0;
    const bool ok =
        reply_read(cursor, &item) && item.type == '*' && item.integer == 4 &&
        reply_read_number(cursor, STORE_SHARDS_MAX - 1, &number) && text_read(cursor, cut->name, sizeof cut->name) &&
        text_read(cursor, cut->leader.host, sizeof cut->leader.host) && reply_read_number(cursor, UINT16_MAX, &port);

    cut->leader.port = (unsigned)port;
    a->leaders[i].number = (unsigned)number;
    (void)snprintf(a->set->groups[i], sizeof a->set->groups[i], "shard-%u", a->leaders[i].number % STORE_SHARDS_MAX);
    return ok && (i == 0 ? number == 0 : number > a->leaders[i - 1].number);
}

static bool find_leaders(struct attempt *a, const struct seeds *seeds)
{
    char error[CONNECTION_ERROR_MAX];
    struct ask ask;
    const int64_t n = ask_for_shards(&ask, seeds, a->fetch->group, a->fetch->timeout_ms);
    bool ok = n > 0 && n <= STORE_SHARDS_MAX;

    a->set->n = ok ? (unsigned)n : 0;
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        ok = leader_read(a, i, &ask.reply);
    }
    ask_fini(&ask);
    (void)snprintf(a->fetch->error, sizeof a->fetch->error, "no node at --addr names the shards of the cluster");
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        const struct address *leader = &a->cuts[i].leader;
        if (leader->port == 0) {
            return fail(a, i, "it has no leader: see lockstep shard status");
        }
        a->leaders[i].connection = connection_open(leader, a->fetch->timeout_ms, true, error);
        ok = a->leaders[i].connection != NULL || fail(a, i, "%s:%u: %s", leader->host, leader->port, error);
    }
    return ok;
}

/* --- Holding and cutting ------------------------------------------------------------------------------------------ */

static bool send_to(struct attempt *a, unsigned i, const char *action, bool with_entry)
{
    char index[24], term[24];
    const char *words[7] = {"LOCKSTEP", "SNAPSHOT", action, index, term};
    struct connection *c = a->leaders[i].connection;

    (void)snprintf(index, sizeof index, "%" PRIu64, a->set->shards[i].index);
    (void)snprintf(term, sizeof term, "%" PRIu64, a->set->shards[i].term);
    return connection_send(c, group_append_args(words, with_entry ? 5 : 3, a->fetch->group), words, NULL) ||
           fail(a, i, "%s", connection_error(c));
}

/* Reads a reply, and puts the cursor inside its array. */
static bool array_read(struct attempt *a, unsigned i, struct reply_cursor *cursor)
{
    struct connection *c = a->leaders[i].connection;
    struct reply_item item = {0};

    if (!connection_read(c, cursor)) {
        return fail(a, i, "%s", connection_error(c));
    }
    if (reply_read(cursor, &item) && item.type == '*') {
        return true;
    }
    const int shown = item.type == '-' && item.len < 300 ? (int)item.len : 0;
    a->is_busy = reply_has_code(&item, "BUSY");
    a->is_hopeless = !a->is_busy && !reply_has_code(&item, "TRYAGAIN") && !reply_has_code(&item, "LOADING");
    return fail(a, i, "its leader takes no snapshot: %.*s", shown, shown > 0 ? item.text : "");
}

static bool pause_all(struct attempt *a)
{
    bool ok = true;

    for (unsigned i = 0; ok && i < a->set->n; i++) {
        ok = send_to(a, i, "HOLD", false);
    }
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        struct backup_shard *shard = &a->set->shards[i];
        struct reply_cursor cursor;
        uint64_t number;
        ok = array_read(a, i, &cursor) &&
             ((reply_read_number(&cursor, INT64_MAX, &shard->index) &&
               reply_read_number(&cursor, INT64_MAX, &shard->term) && reply_read_number(&cursor, INT64_MAX, &number) &&
               number == a->leaders[i].number) ||
              fail(a, i, "a node of another shard has the address of its leader"));
    }
    return ok;
}

/* Reads the optional last element of a reply to CUT: a list of batch ids, or an array of three such lists. */
static bool batches_read(struct attempt *a, unsigned i, struct reply_cursor *cursor)
{
    struct iovec lists[3] = {{0}};
    struct reply_item item;
    bool ok = true;

    if (!reply_read(cursor, &item)) {
        return true;
    }
    const bool is_array = item.type == '*' && item.integer == 3;
    for (unsigned k = 0; ok && k < (is_array ? 3u : 1u); k++) {
        ok = (!is_array || reply_read(cursor, &item)) && item.type == '$' && !item.is_null;
        lists[k] = reply_item_bytes(&item);
    }
    return ok && commits_add_cut(&a->commits, a->leaders[i].number, lists);
}

static bool snapshot_all(struct attempt *a)
{
    bool ok = true;

    a->has_cut = true;
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        ok = send_to(a, i, "CUT", true);
    }
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        struct leader *leader = &a->leaders[i];
        struct reply_cursor cursor;
        a->fetch->address = a->cuts[i].leader;
        ok = fetch_wait(a->fetch, leader->connection) && array_read(a, i, &cursor) &&
             ((reply_read_number(&cursor, INT64_MAX, &a->cuts[i].file_bytes) &&
               slots_read(&cursor, &a->set->shards[i].slots) && slots_read(&cursor, &leader->given) &&
               slots_read(&cursor, &leader->ready) && batches_read(a, i, &cursor)) ||
              fail(a, i, "the reply of its leader is malformed"));
    }
    for (unsigned i = 0; ok && i < a->set->n; i++) {
        (void)commits_of(&a->commits, a->leaders[i].number, &a->set->shards[i].commits);
    }
    return ok;
}

/* Assigns each slot in transit (given by its source, but not opened yet) to its target's file. Returns false unless
 * each slot then has one owner. */
static bool assign_slots(struct attempt *a)
{
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        bool is_owned = false, is_given = false;
        for (unsigned i = 0; i < a->set->n; i++) {
            is_owned = is_owned || slot_set_has(&a->set->shards[i].slots, slot);
            is_given = is_given || slot_set_has(&a->leaders[i].given, slot);
        }
        for (unsigned i = 0; i < a->set->n && is_given && !is_owned; i++) {
            if (slot_set_has(&a->leaders[i].ready, slot)) {
                slot_set_add(&a->set->shards[i].slots, slot);
            }
        }
    }
    (void)snprintf(a->fetch->error, sizeof a->fetch->error,
                   "the shards don't own each slot exactly once: see lockstep shard status");
    return backup_set_covers_slots(a->set);
}

/* Closes the connections, after sending RELEASE if the attempt failed. A leader that gets no RELEASE resumes by
 * itself. */
static void attempt_end(struct attempt *a, bool ok)
{
    const char *words[5] = {"LOCKSTEP", "SNAPSHOT", "RELEASE"};

    for (unsigned i = 0; i < a->set->n && a->leaders[i].connection != NULL; i++) {
        if (!ok) {
            (void)connection_send(a->leaders[i].connection, group_append_args(words, 3, a->fetch->group), words, NULL);
        }
        connection_close(a->leaders[i].connection);
    }
}

/* Checks the choice of the group: without a name, the first group would be mistaken for the whole cluster. If no node
 * answers, this passes, and the attempts report the error. */
static bool group_is_right(struct fetch *fetch, const struct seeds *seeds)
{
    struct cluster_view view;
    char error[CONNECTION_ERROR_MAX];
    const bool ok =
        !cluster_view_get(&view, seeds, fetch->timeout_ms, error) || cluster_view_choose(&view, fetch->group, error);

    (void)snprintf(fetch->error, sizeof fetch->error, "%s", error);
    cluster_view_free(&view);
    return ok;
}

bool backup_shards_snapshot(struct fetch *fetch, const struct seeds *seeds, struct backup_set *set,
                            struct shard_snapshot cuts[STORE_SHARDS_MAX])
{
    static struct attempt a;
    const uint64_t busy_until_ms = now_ms() + RETRY_BUSY_MS;
    uint64_t until_ms = now_ms() + RETRY_MS;
    uint64_t led_ms = now_ms();
    unsigned n_cuts = 0;

    if (!group_is_right(fetch, seeds)) {
        return false;
    }
    for (unsigned pause = PAUSE_MS_MIN;; pause = 2 * pause < PAUSE_MS_MAX ? 2 * pause : PAUSE_MS_MAX) {
        memset(&a, 0, sizeof a);
        a.fetch = fetch;
        a.set = set;
        a.cuts = cuts;
        const bool is_led = find_leaders(&a, seeds),
                   ok = is_led && pause_all(&a) && snapshot_all(&a) && assign_slots(&a);
        attempt_end(&a, ok);
        n_cuts += a.has_cut;
        led_ms = is_led ? now_ms() : led_ms;
        if (fetch->takes_stale && now_ms() - led_ms > (uint64_t)LEADER_TIMEOUTS * fetch->timeout_ms) {
            return ok;
        }
        if (a.has_cut || (a.is_busy && now_ms() < busy_until_ms)) {
            until_ms = now_ms() + RETRY_MS;
        }
        if (ok || a.is_hopeless || n_cuts == ATTEMPTS_MAX || now_ms() >= until_ms) {
            return ok;
        }
        pause_ms(pause);
    }
}
