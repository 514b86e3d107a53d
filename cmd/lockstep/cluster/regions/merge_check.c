/* Regions have no log in common, so there is no entry at which to compare them. Instead, groups that have seen the same
 * writes must have the same keys. The groups can't be asked at one instant, and so they are asked in rounds:
 *
 * 1. For their vectors, which is cheap, until each has all writes of the others.
 * 2. For their vectors and sums, which visits all keys.
 * 3. For their vectors. The sums count only if each of them covers every write that any group has made by now. */
#include "cmd/lockstep/cluster/regions/merge_check.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/one_group.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"

#define PAUSE_MS 100u
#define SUMS_TIMEOUT_MS 600000u

/* --- Judging ------------------------------------------------------------------------------------------------------ */

static uint64_t timestamp_of(const struct merge_vector *vector, uint64_t origin)
{
    for (unsigned i = 0; i < vector->n; i++) {
        if (vector->origins[i] == origin) {
            return vector->stamps[i];
        }
    }
    return 0;
}

static bool is_living(const struct merge_check *check, uint64_t origin)
{
    bool found = false;

    for (unsigned i = 0; i < check->n; i++) {
        found = found || check->groups[i].after.origin == origin;
    }
    return found;
}

/* True if `group` had all writes of `other` when its sums were taken. The time of a lost origin's last write is
 * unknown, so for such origins the entries of the vectors must agree. */
static bool covers(const struct merge_check *check, const struct merge_vector *group, const struct merge_vector *other)
{
    bool all = timestamp_of(group, other->origin) >= other->last_write;

    for (unsigned i = 0; i < other->n; i++) {
        all =
            all && (is_living(check, other->origins[i]) || timestamp_of(group, other->origins[i]) >= other->stamps[i]);
    }
    return all;
}

bool merge_check_is_comparable(struct merge_check *check)
{
    const struct merge_check_group *end = check->groups + check->n;

    for (const struct merge_check_group *g = check->groups; g < end; g++) {
        const char *why = g->summed.origin == 0 || g->summed.origin != g->after.origin ? "is starting"
                          : g->summed.contexts > 0                                     ? "is in a resync"
                          : g->summed.last_write != g->after.last_write                ? "is being written"
                                                                                       : NULL;
        if (why != NULL) {
            return FAIL(check->why, "%s %s", g->name, why);
        }
    }
    for (const struct merge_check_group *g = check->groups; g < end; g++) {
        for (const struct merge_check_group *other = check->groups; other < end; other++) {
            if (other != g && !covers(check, &g->summed, &other->after)) {
                return FAIL(check->why, "%s lacks writes that %s has", g->name, other->name);
            }
        }
    }
    check->why[0] = '\0';
    return true;
}

int merge_check_code(const struct merge_check *check)
{
    const struct merge_vector *first = &check->groups[0].summed;

    for (unsigned i = 1; i < check->n && check->why[0] == '\0'; i++) {
        if (check->groups[i].summed.keys != first->keys || check->groups[i].summed.checksum != first->checksum) {
            return EXIT_FAILED;
        }
    }
    return check->why[0] == '\0' ? EXIT_OK : EXIT_PARTLY;
}

/* --- Asking ------------------------------------------------------------------------------------------------------- */

static bool vector_read(struct reply_cursor cursor, struct merge_vector *v, char error[CONNECTION_ERROR_MAX])
{
    struct reply_item item = {0};

    bool ok = reply_read(&cursor, &item) && item.type == '*' && item.integer >= 5 &&
              item.integer <= 5 + 2 * STORE_MERGE_ORIGINS_MAX && reply_read_number(&cursor, INT64_MAX, &v->origin) &&
              reply_read_number(&cursor, INT64_MAX, &v->last_write) &&
              reply_read_number(&cursor, INT64_MAX, &v->contexts) && reply_read_number(&cursor, INT64_MAX, &v->keys) &&
              reply_read_number(&cursor, INT64_MAX, &v->checksum);
    v->n = ok ? (unsigned)(item.integer - 5) / 2 : 0;
    for (unsigned i = 0; i < v->n && ok; i++) {
        ok = reply_read_number(&cursor, INT64_MAX, &v->origins[i]) &&
             reply_read_number(&cursor, INT64_MAX, &v->stamps[i]);
    }
    if (item.type == '-') {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "%.*s", item.len < 250 ? (int)item.len : 250, item.text);
    } else if (!ok) {
        (void)snprintf(error, CONNECTION_ERROR_MAX, "its reply to LOCKSTEP VECTOR makes no sense");
    }
    return ok;
}

/* Any node of the group's region will do, since the read is linearizable. */
static bool ask_region(const struct cluster_view *view, const char *group, unsigned timeout_ms, bool sums,
                       struct merge_vector *vector, char error[CONNECTION_ERROR_MAX])
{
    const char *argv[5] = {"LOCKSTEP", "VECTOR", "SUMS"};
    struct ask ask = {.argc = group_append_args(argv, sums ? 3 : 2, group),
                      .argv = argv,
                      .timeout_ms = sums ? SUMS_TIMEOUT_MS : timeout_ms};
    bool ok = false;

    (void)snprintf(error, CONNECTION_ERROR_MAX, "no node of its region answers");
    for (unsigned i = 0; i < view->n && !ok; i++) {
        const struct cluster_node *node = &view->nodes[i];
        if (node->up && strcmp(node->status.merge.group, group) == 0) {
            ok = ask_once(&ask, &node->member.address) ? vector_read(ask.reply, vector, error)
                                                       : error_format(error, CONNECTION_ERROR_MAX, "%s", ask.error);
        }
    }
    ask_fini(&ask);
    return ok;
}

enum round { ROUND_BEFORE, ROUND_SUMS, ROUND_AFTER };

/* Runs one round of requests. Returns false and sets `why` on failure. */
static bool round_run(struct merge_check *check, const struct cluster_view *view, unsigned timeout_ms, enum round round)
{
    for (struct merge_check_group *g = check->groups; g < check->groups + check->n; g++) {
        char error[CONNECTION_ERROR_MAX];
        if (!ask_region(view, g->name, timeout_ms, round == ROUND_SUMS, &g->after, error)) {
            return FAIL(check->why, "%.64s: %s", g->name, error);
        }
        g->summed = round != ROUND_AFTER ? g->after : g->summed;
    }
    return merge_check_is_comparable(check);
}

void merge_check_run(struct merge_check *check, const struct cluster_view *view, unsigned timeout_ms, uint64_t wait_ms)
{
    char names[NODE_GROUPS_MAX][NODE_GROUP_NAME_MAX];
    const unsigned n = cluster_view_groups(view, names);
    const uint64_t until_ms = now_ms() + wait_ms;

    *check = (struct merge_check){0};
    for (unsigned i = 0; i < n; i++) {
        if (store_is_merge_group(names[i])) {
            memcpy(check->groups[check->n++].name, names[i], sizeof names[i]);
        }
    }
    while (check->n > 0) {
        const bool is_settled = round_run(check, view, timeout_ms, ROUND_BEFORE);
        const uint64_t begun_ms = now_ms();
        if ((is_settled && round_run(check, view, timeout_ms, ROUND_SUMS) &&
             round_run(check, view, timeout_ms, ROUND_AFTER)) ||
            now_ms() >= until_ms) {
            return;
        }
        /* Computing sums blocks a group's writes, as KEYS does, so it gets at most a fifth of the time. */
        const uint64_t pause = PAUSE_MS + 4 * (now_ms() - begun_ms);
        if (is_settled && now_ms() + pause >= until_ms) {
            return;
        }
        pause_ms((unsigned)pause);
    }
}

/* --- Results ------------------------------------------------------------------------------------------------------ */

void merge_check_print(const struct merge_check *check)
{
    const int code = merge_check_code(check);

    if (code == EXIT_OK) {
        printf("The regions are equal: %" PRIu64 " keys under merge prefixes.\n", check->groups[0].summed.keys);
        return;
    }
    if (code == EXIT_PARTLY) {
        printf("The regions were not compared: %s.\n", check->why);
        puts("That takes a moment in which all have all writes. To wait for one: --wait SECONDS");
        return;
    }
    printf("%-16s  %12s  %s\n", "merge group", "keys", "checksum");
    for (const struct merge_check_group *g = check->groups; g < check->groups + check->n; g++) {
        printf("%-16s  %12" PRIu64 "  %016" PRIx64 "\n", g->name, g->summed.keys, g->summed.checksum);
    }
    text_print("The regions DIFFER, although they have merged the same writes. That is a bug in Lockstep: take a "
               "backup, and report it.");
}

json_t *merge_check_json(const struct merge_check *check)
{
    const int code = merge_check_code(check);
    json_t *groups = json_array();

    for (const struct merge_check_group *g = check->groups; g < check->groups + check->n && code != EXIT_PARTLY; g++) {
        char checksum[17];
        (void)snprintf(checksum, sizeof checksum, "%016" PRIx64, g->summed.checksum);
        json_array_append_new(groups, json_pack("{s:s, s:I, s:s}", "group", g->name, "keys", (json_int_t)g->summed.keys,
                                                "checksum", checksum));
    }
    return json_pack("{s:o, s:s?, s:o}", "equal", code == EXIT_PARTLY ? json_null() : json_boolean(code == EXIT_OK),
                     "error", code == EXIT_PARTLY ? check->why : NULL, "groups", groups);
}
