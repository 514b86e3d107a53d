#include "cmd/lockstep/cluster/member_replace.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/jobs/follow.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "consensus/members/replacement.h"

#define TIMEOUT_MS 2000
#define REPORT_MS 5000

struct replacing {
    const struct replace_request *request;
    struct seeds seeds;
    uint64_t reported_ms;
    bool has_begun;  /* the leader has reported the replacement as running */
    uint64_t old_id; /* the requested node, or a successor that has failed in turn */
    uint64_t new_id;
    char why[CONNECTION_ERROR_MAX + LEADER_REPLY_MAX]; /* why it is waiting, or has failed */
};

static enum follow_state because(struct replacing *r, enum follow_state outcome, const char *why)
{
    snprintf(r->why, sizeof r->why, "%s", why);
    return outcome;
}

/* The leader accepts a repeated request, unless it names another spare. */
static bool ask(struct replacing *r, const struct address *leader, char reply[LEADER_REPLY_MAX])
{
    char id[24];
    const char *const words[] = {"LOCKSTEP", "MEMBER", "REPLACE", id, r->request->address};

    snprintf(id, sizeof id, "%" PRIu64, r->old_id);
    return leader_ask(leader, TIMEOUT_MS, r->request->address != NULL ? 5 : 4, words, reply);
}

static enum follow_state follow(struct replacing *r, const struct node_status *status)
{
    const struct node_replacement *last = &status->spares.replacement;
    const struct node_member *added = node_status_member(status, last->new_id);
    char address[ADDRESS_TEXT_MAX];

    r->has_begun = true;
    if (added != NULL && added->id != r->new_id) {
        r->new_id = added->id;
        address_format(address, &added->address);
        fprintf(stderr, "lockstep member: added node %s at %s\n", NODE_NAME(added->id, status->shard), address);
    }
    return because(r, strcmp(last->waits, REPLACEMENT_CATCHES_UP) == 0 ? FOLLOW_ADVANCES : FOLLOW_WAITS,
                   last->waits[0] != '\0' ? last->waits : "the leader changes the members");
}

static enum follow_state poll_leader(struct replacing *r, struct node_status *status)
{
    const struct leader_search search = {&r->seeds, r->request->node.shard, TIMEOUT_MS};
    const struct node_replacement *last = &status->spares.replacement;
    char reply[LEADER_REPLY_MAX];
    struct address leader;

    if (!leader_find_current(&search, status, &leader, r->why)) {
        return FOLLOW_WAITS;
    }
    if (status->feature_level_max < LEVEL_REPLACEMENT) {
        return because(r, FOLLOW_FAILED, "the leader runs a version before 0.4.0: use remove, add and promote");
    }
    r->old_id = r->new_id != 0 && last->old_id == r->new_id ? r->new_id : r->old_id;
    const bool is_ours = last->old_id == r->old_id, runs = is_ours && strcmp(last->state, "running") == 0;
    if (is_ours && strcmp(last->state, "done") == 0) {
        r->new_id = last->new_id;
        return FOLLOW_DONE;
    }
    if (r->has_begun && !runs) { /* the next replacement may have begun since the last poll */
        return because(r,
                       node_status_member(status, r->old_id) == NULL && node_status_member(status, r->new_id) != NULL
                           ? FOLLOW_DONE
                           : FOLLOW_FAILED,
                       "the replacement was cancelled: the leader's log says why");
    }
    if (!r->has_begun && (!runs || node_status_member(status, r->old_id) != NULL) && !ask(r, &leader, reply)) {
        const char *reason = strncmp(reply, "-TRYAGAIN ", 10) == 0 ? reply + 10 : leader_reason(reply);
        return because(r, answer_is_transient(reply) ? FOLLOW_WAITS : FOLLOW_FAILED, reason);
    }
    return runs ? follow(r, status) : because(r, FOLLOW_WAITS, "the request is not committed yet");
}

static void report_lag(const struct replacing *r, const struct node_status *leader)
{
    const struct node_member *added = node_status_member(leader, r->new_id);
    char error[CONNECTION_ERROR_MAX];
    struct node_status status;

    if (added != NULL && node_status_fetch(&added->address, TIMEOUT_MS, &status, error) && status.applied > 0) {
        fprintf(stderr, "lockstep member: it has applied entry %" PRIu64 " of %" PRIu64 "\n", status.applied,
                leader->last);
    } else {
        fprintf(stderr, "lockstep member: it has no snapshot yet\n");
    }
}

static void print_done(const struct replace_request *request, uint64_t new_id)
{
    const struct node_name *old = &request->node;

    if (request->json) {
        json_print(json_pack("{s:s, s:I, s:s, s:I, s:s}", "done", "replace", "id", (json_int_t)old->id, "name",
                             NODE_NAME(old->id, old->shard), "new_id", (json_int_t)new_id, "new_name",
                             NODE_NAME(new_id, old->shard)));
    } else {
        printf("done: node %s has replaced node %s\n", NODE_NAME(new_id, old->shard), NODE_NAME(old->id, old->shard));
    }
}

/* Prepends the members other than `without` to the seeds, which may name only the node that is being removed. */
static void take_seeds(struct seeds *seeds, const struct node_status *status, uint64_t without)
{
    struct seeds others = {0};

    for (unsigned i = 0; i < status->n_members && others.n < sizeof others.at / sizeof others.at[0]; i++) {
        if (status->members[i].id != without) {
            others.at[others.n++] = status->members[i].address;
        }
    }
    for (unsigned i = 0; i < seeds->n && others.n < sizeof others.at / sizeof others.at[0]; i++) {
        others.at[others.n++] = seeds->at[i];
    }
    *seeds = others;
}

static enum follow_state poll_cb(void *ctx)
{
    struct replacing *r = ctx;
    const uint64_t known_id = r->new_id;
    struct node_status status;
    const enum follow_state outcome = poll_leader(r, &status);

    if (outcome == FOLLOW_DONE || outcome == FOLLOW_FAILED) {
        return outcome;
    }
    if (r->new_id != known_id) {
        take_seeds(&r->seeds, &status, r->old_id);
    }
    progress_wait("member", r->why);
    if (outcome == FOLLOW_ADVANCES && now_ms() >= r->reported_ms + REPORT_MS) {
        r->reported_ms = now_ms();
        report_lag(r, &status);
    }
    return r->request->wait_s > 0 ? outcome : FOLLOW_WAITS;
}

int member_replace(const struct replace_request *request)
{
    struct replacing r = {
        .request = request, .seeds = *request->seeds, .reported_ms = now_ms(), .old_id = request->node.id};
    const enum follow_state outcome = follow_run(poll_cb, &r, request->wait_s);

    if (outcome == FOLLOW_DONE) {
        print_done(request, r.new_id);
        return EXIT_OK;
    }
    fprintf(stderr, "lockstep member: node %s is not replaced: %s\n", NODE_NAME(request->node.id, request->node.shard),
            r.why);
    if (r.has_begun && outcome != FOLLOW_FAILED) {
        fprintf(
            stderr,
            "The cluster goes on by itself. Run the command again to follow it, or remove the new node to cancel.\n");
    }
    return EXIT_FAILED;
}
