/* A round sends LOCKSTEP SNAPSHOT MARK to all leaders, and then reads all replies. If two rounds give the same last
 * entries, all logs ended there between the rounds. Only if they differ, two more rounds pause writes. Afterwards each
 * leader confirms with a majority that it still leads, and that the entry is committed. */
#include "cmd/lockstep/autobackup/instant.h"

#include <inttypes.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "store/store.h"

/* If this process stalls or dies, a pause ends after this time plus that of two rounds. */
#define PAUSE_SLACK_MS 50u
#define COMMIT_POLL_MS 5u

static bool fail(struct cluster_logs *s, const struct cluster_log *log, const char *why)
{
    char title[LOG_TITLE_MAX];

    (void)snprintf(s->error, sizeof s->error, "%s: %s", log_name_title(&log->name, title), why);
    return false;
}

/* `words` must have space for the group's name. */
static bool send_to(struct cluster_logs *s, struct cluster_log *log, const char **words, int n)
{
    char error[CONNECTION_ERROR_MAX];

    if (log->connection == NULL) {
        log->connection = connection_open(&log->leader, s->timeout_ms, true, error);
    }
    if (log->connection == NULL) {
        return fail(s, log, error);
    }
    return connection_send(log->connection, group_append_args(words, n, log->name.group), words, NULL) ||
           fail(s, log, connection_error(log->connection));
}

static bool read_mark(struct cluster_logs *s, const struct cluster_log *log, struct instant *instant)
{
    struct reply_item head = {0}, last, term, shards, digest, formula;
    struct reply_cursor cursor;
    char error[CONNECTION_ERROR_MAX];

    if (!connection_read(log->connection, &cursor)) {
        return fail(s, log, connection_error(log->connection));
    }
    if (reply_read(&cursor, &head) && reply_is_error(&head)) {
        (void)snprintf(error, sizeof error, "%.*s", (int)head.len, head.text);
        return fail(s, log,
                    strncmp(error, "ERR usage", 9) == 0 ? "restore points need version 0.4: upgrade its nodes" : error);
    }
    if (!reply_read(&cursor, &last) || !reply_read(&cursor, &term) || !reply_read(&cursor, &shards) ||
        last.type != ':' || last.integer <= 0) {
        return fail(s, log, "the reply of its leader is malformed");
    }
    instant->indexes[log - s->logs] = (uint64_t)last.integer;
    if (reply_read(&cursor, &digest) && reply_read(&cursor, &formula)) {
        instant->digests[log - s->logs] = (uint64_t)digest.integer;
        instant->has_digests = instant->has_digests && formula.integer == STORE_DIGEST_FORMULA;
    }
    return ((uint64_t)term.integer == log->term && (log != s->logs || (uint64_t)shards.integer == s->shards)) ||
           fail(s, log, "its leader or the list of shards has changed");
}

/* True if this log must be paused for a restore point. Merge groups promise no order with other groups, so they need
 * that only in a sharded cluster, where they exchange slots and commit transactions together. */
static bool is_ordered(const struct cluster_logs *s, const struct cluster_log *log)
{
    return s->shards != 0 || !group_merges(log->name.group);
}

/* Sends MARK, with `pause` unless NULL, to all leaders. In a second round, `*is_still` reports whether all logs stayed
 * the same. */
static bool run_round(struct instant *instant, struct cluster_logs *s, const char *pause, bool *is_still)
{
    const bool wants_digests = instant->has_digests && is_still != NULL;
    unsigned n_ordered = 0, n_grown = 0;
    bool ok = true;

    for (struct cluster_log *log = s->logs; ok && log < s->logs + s->n; log++) {
        const char *words[7] = {"LOCKSTEP", "SNAPSHOT", "MARK", pause};
        const int n = pause != NULL && is_ordered(s, log) ? 4 : 3;
        words[n] = "DIGEST";
        ok = send_to(s, log, words, n + wants_digests);
    }
    for (unsigned i = 0; ok && i < s->n; i++) {
        const uint64_t before = instant->indexes[i];
        ok = read_mark(s, &s->logs[i], instant);
        if (is_ordered(s, &s->logs[i])) {
            n_ordered++;
            n_grown += instant->indexes[i] != before;
        }
    }
    if (is_still != NULL) {
        *is_still = n_grown == 0 || n_ordered == 1;
    }
    instant->time_ms = wall_ms() + 1; /* rounded up: no write in the point is later */
    return ok;
}

static bool find_instant(struct instant *instant, struct cluster_logs *s)
{
    char pause[24];
    bool is_still;

    if (!run_round(instant, s, NULL, NULL)) {
        return false;
    }
    const uint64_t begun_ms = now_ms();
    if (!run_round(instant, s, NULL, &is_still)) {
        return false;
    }
    if (is_still) {
        return true;
    }
    const uint64_t paused_at_ms = now_ms(), pause_ms_max = PAUSE_SLACK_MS + 2 * (paused_at_ms - begun_ms);
    (void)snprintf(pause, sizeof pause, "%" PRIu64, pause_ms_max);
    const bool is_paused = run_round(instant, s, pause, NULL);
    const uint64_t round_ms = now_ms() - paused_at_ms;
    instant->paused_ms = is_paused && round_ms < pause_ms_max ? round_ms : pause_ms_max;
    if (!is_paused || !run_round(instant, s, "0", &is_still)) {
        return false;
    }
    (void)snprintf(s->error, sizeof s->error,
                   "a leader has resumed writes before all had paused: run this command closer to the nodes");
    return is_still;
}

/* Runs one round of confirmations. Sets `*pending` to a log whose entry is not committed yet, or to NULL. */
static bool confirm_round(const struct instant *instant, struct cluster_logs *s, const struct cluster_log **pending)
{
    char error[CONNECTION_ERROR_MAX];
    struct node_status status;

    *pending = NULL;
    for (unsigned i = 0; i < s->n; i++) {
        if (!send_to(s, &s->logs[i], (const char *[5]){"LOCKSTEP", "STATUS", "LINEARIZABLE"}, 3)) {
            return false;
        }
    }
    for (unsigned i = 0; i < s->n; i++) {
        const struct cluster_log *log = &s->logs[i];
        if (!cluster_logs_read_status(log->connection, &log->name, &status, error)) {
            return fail(s, log, error);
        }
        if (status.term != log->term || status.n_groups != log->n_groups ||
            strcmp(status.shard, s->shards != 0 ? log->name.shard : "") != 0) {
            return fail(s, log, "its leader, its groups or the list of shards have changed");
        }
        *pending = status.commit < instant->indexes[i] ? log : *pending;
    }
    return true;
}

bool instant_take(struct instant *instant, struct cluster_logs *s)
{
    const struct cluster_log *pending = NULL;

    instant->paused_ms = 0;
    bool ok = find_instant(instant, s) && confirm_round(instant, s, &pending);
    for (const uint64_t until_ms = now_ms() + s->timeout_ms; ok && pending != NULL;) {
        pause_ms(COMMIT_POLL_MS);
        ok = now_ms() < until_ms ? confirm_round(instant, s, &pending) : fail(s, pending, "it commits no entries");
    }
    return ok;
}
