/* Restarts the nodes of one host through systemd, in rounds. A round takes the nodes that wait in the pool, and all
 * members that get their permit to stop, which is at most one of each shard. So a host of a healthy cluster needs one
 * round. The next round, or the next host, begins when these members have caught up. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/may_stop.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/host/bundle.h"
#include "cmd/lockstep/host/directory.h"
#include "cmd/lockstep/host/host.h"
#include "cmd/lockstep/progress.h"
#include "cmd/topology/report/object.h"
#include "consensus/health/stop.h"

#define TIMEOUT_MS 2000u
#define POLL_MS 200u
#define RELIST_MS 3000u
/* The first permit of a round must still hold when its node stops. */
#define GATHER_MS (STOP_FLAG_MS / 3)
#define WHY_BYTES (CONNECTION_ERROR_MAX + ADDRESS_TEXT_MAX + 100)

enum stage { STAGE_FREE, STAGE_MEMBER, STAGE_PERMITTED, STAGE_RESTARTED, STAGE_DONE };

struct restart {
    const json_t *host;
    unsigned n;
    enum stage stages[HOST_NODES_MAX];
    char why[WHY_BYTES]; /* what the command waits for */
    bool is_silent;      /* the awaited node does not answer */
};

static unsigned count(const struct restart *r, enum stage stage)
{
    unsigned n = 0;

    for (unsigned i = 0; i < r->n; i++) {
        n += r->stages[i] == stage;
    }
    return n;
}

static struct address address_of(const struct restart *r, unsigned index)
{
    struct address address = {.port = (unsigned)object_number(r->host, "port") + index};

    (void)snprintf(address.host, sizeof address.host, "%s", object_text(r->host, "host"));
    return address;
}

/* Moves a member to its next stage, if it has got its permit, or has caught up. */
static void advance(struct restart *r, unsigned index)
{
    const struct seeds seeds = {.at = {address_of(r, index)}, .n = 1};
    const bool stops = r->stages[index] == STAGE_MEMBER;
    char error[CONNECTION_ERROR_MAX], address[ADDRESS_TEXT_MAX];
    struct cluster_view view = {0};
    struct node_status status;

    address_format(address, &seeds.at[0]);
    r->is_silent = !node_status_fetch(&seeds.at[0], TIMEOUT_MS, &status, error);
    if (r->is_silent || !cluster_view_get(&view, &seeds, TIMEOUT_MS, error)) {
        (void)snprintf(r->why, sizeof r->why, "%s does not answer: %s", address, error);
        return;
    }
    const struct cluster_node *node = cluster_view_node(&view, status.id);
    if (stops ? quorum_allows(may_stop_ask(&view, status.id, TIMEOUT_MS)) &&
                    may_stop_take_permit(&view, status.id, TIMEOUT_MS)
              : node != NULL && node->up && quorum_group_to_catch_up(&view, node) == NULL) {
        r->stages[index] = stops ? STAGE_PERMITTED : STAGE_DONE;
    } else {
        (void)snprintf(r->why, sizeof r->why, stops ? "the shard of %s can't do without it" : "%s is catching up",
                       address);
    }
    cluster_view_free(&view);
}

static void advance_all(struct restart *r, enum stage stage)
{
    uint64_t first_ms = 0;

    for (unsigned i = 0; i < r->n && (first_ms == 0 || now_ms() < first_ms + GATHER_MS); i++) {
        if (r->stages[i] == stage) {
            advance(r, i);
            first_ms = first_ms == 0 && r->stages[i] == STAGE_PERMITTED ? now_ms() : first_ms;
        }
    }
}

static bool run_action(const json_t *host, const char *action, const char *arguments)
{
    json_t *facts = bundle_run(&(struct bundle){0}, host, action, arguments);
    const bool ok = facts != NULL;

    json_decref(facts);
    return ok;
}

static bool restart_round(struct restart *r)
{
    char arguments[4 * HOST_NODES_MAX + 1];
    size_t len = 0;

    printf("%s: restarting %u of %u nodes\n", object_text(r->host, "host"),
           count(r, STAGE_FREE) + count(r, STAGE_PERMITTED), r->n);
    for (unsigned i = 0; i < r->n; i++) {
        if (r->stages[i] == STAGE_FREE || r->stages[i] == STAGE_PERMITTED) {
            len += (size_t)snprintf(arguments + len, sizeof arguments - len, "%u ", i + 1);
            r->stages[i] = r->stages[i] == STAGE_FREE ? STAGE_DONE : STAGE_RESTARTED;
        }
    }
    return run_action(r->host, "restart", arguments);
}

/* Updates which nodes are members, since members return to the pool, and free nodes become members, at any time. */
static void take_members(struct restart *r, const char *members)
{
    bool is_member[HOST_NODES_MAX] = {false};
    char *end = NULL;

    for (unsigned long k = strtoul(members, &end, 10); k >= 1; k = strtoul(end, &end, 10)) {
        is_member[(k - 1) % HOST_NODES_MAX] |= k <= r->n;
    }
    for (unsigned i = 0; i < r->n; i++) {
        if (r->stages[i] <= STAGE_MEMBER) {
            r->stages[i] = is_member[i] ? STAGE_MEMBER : STAGE_FREE;
        } else if (r->stages[i] == STAGE_RESTARTED && !is_member[i]) {
            r->stages[i] = STAGE_DONE;
        }
    }
}

static void relist(struct restart *r)
{
    json_t *facts = bundle_run(&(struct bundle){0}, r->host, "members", "");

    if (facts != NULL) {
        take_members(r, object_text(facts, "members"));
    }
    json_decref(facts);
}

static bool give_up(const struct restart *r)
{
    fprintf(stderr, "lockstep host: %s: see `lockstep status`\n", r->why);
    if (r->is_silent) {
        fprintf(
            stderr,
            "If wrong options have cut %s off, correct them, and run the command again. If it then fails alike, run "
            "there: systemctl restart 'lockstepd@*'\n",
            object_text(r->host, "host"));
    }
    return false;
}

bool host_restart(const json_t *host, const json_t *installed, const char *digest, uint32_t wait_s)
{
    struct restart r = {.host = host, .n = (unsigned)object_number(host, "nodes")};
    const struct address first = address_of(&r, 0);
    char address[ADDRESS_TEXT_MAX];
    uint64_t progress_ms = now_ms(), listed_ms = progress_ms;

    r.n = r.n < HOST_NODES_MAX ? r.n : HOST_NODES_MAX;
    take_members(&r, object_text(installed, "members"));
    for (unsigned i = 0; i < r.n && object_is(installed, "running", ""); i++) { /* all have just got the new files */
        r.stages[i] = r.stages[i] == STAGE_MEMBER ? STAGE_RESTARTED : STAGE_DONE;
    }
    address_format(address, &first);
    directory_log_in(address);
    for (unsigned done = 0; done < r.n; done = count(&r, STAGE_DONE)) {
        advance_all(&r, count(&r, STAGE_RESTARTED) > 0 ? STAGE_RESTARTED : STAGE_MEMBER);
        if (count(&r, STAGE_PERMITTED) > 0 || (count(&r, STAGE_FREE) > 0 && count(&r, STAGE_MEMBER) == 0)) {
            if (!restart_round(&r)) {
                return false;
            }
            progress_ms = listed_ms = now_ms();
        } else if (count(&r, STAGE_DONE) > done) {
            progress_ms = now_ms();
        } else if (now_ms() >= progress_ms + (uint64_t)wait_s * 1000) {
            return give_up(&r);
        } else if (now_ms() >= listed_ms + RELIST_MS) {
            relist(&r);
            listed_ms = now_ms();
        } else {
            progress_wait("host", r.why);
            pause_ms(POLL_MS);
        }
    }
    return run_action(host, "confirm", digest);
}
