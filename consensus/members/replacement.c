#include "consensus/members/replacement.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/levels.h"
#include "consensus/members/change.h"
#include "consensus/replica/internal.h"

const char replacement_no_spare[] = "no spare waits in the node's shard and region: start one with --join and --spare";

static_assert(sizeof((struct replacement *)0)->address == REPLICA_ADDRESS_MAX + 1, "any member's address fits");

static enum replica_status record(struct replica *r, const struct replacement *replacement, const char **why)
{
    struct configuration_settings settings = replica_own_settings(r);

    settings.replacement = *replacement;
    return replica_change_submit(r, r->members.servers, r->members.n, &settings, why);
}

static bool must_remove_first(const struct replica *r, const struct replica_server *old, const char *address)
{
    return strcmp(old->address, address) == 0 || r->members.n == REPLICA_SERVERS_MAX;
}

/* --- Steps: each returns what it waits for, or "" ----------------------------------------------------------------- */

static const char *change(struct replica *r, enum replica_change_kind kind, uint64_t id, const char *address)
{
    const char *why = "";

    return replica_change(r, kind, id, address, &why) == REPLICA_OK ? "" : why;
}

/* End the replacement. `failure` is NULL if it has succeeded. */
static const char *end(struct replica *r, struct replacement *now, const char *failure)
{
    const char *why = "";

    assert(now->stage == REPLACEMENT_RUNNING);
    now->stage = failure == NULL ? REPLACEMENT_DONE : REPLACEMENT_CANCELLED;
    if (record(r, now, &why) != REPLICA_OK) {
        return why;
    }
    if (failure == NULL) {
        replica_print(r, 1, "node %" PRIu64 " has replaced node %" PRIu64, now->new_id, now->old_id);
    } else {
        replica_print(r, 1, "the replacement of node %" PRIu64 " is cancelled: %s", now->old_id, failure);
    }
    return "";
}

static const char *remove_old(struct replica *r, uint64_t id)
{
    const char *must_stay = replica_spares_health(r, id).must_stay;

    if (must_stay != NULL) {
        return must_stay;
    }
    if (id == r->config.id) {
        (void)!replica_transfer(r, 0); /* if refused, the next tick retries */
        return "the old node hands leadership over";
    }
    return change(r, REPLICA_REMOVE, id, "");
}

/* Adds the new node as a learner. Its id is recorded only after the addition is committed, since another leader may
 * have to add the node under a different id. */
static const char *add_new(struct replica *r, struct replacement *now)
{
    const struct replica_server *old = replica_members_find(r, now->old_id);
    const struct replica_server *there = replica_members_at(r, now->address);
    const char *why = "";

    if (there != NULL && there != old) {
        now->new_id = there->id;
        return record(r, now, &why) == REPLICA_OK ? "" : why;
    }
    if (old != NULL && must_remove_first(r, old, now->address)) {
        return replica_spares_is_up(r, old->id) ? end(r, now, "it is up again") : remove_old(r, old->id);
    }
    return change(r, REPLICA_ADD_LEARNER, r->members.next_id, now->address);
}

/* True if this group's leader will promote the member once it has caught up (moves.h). */
static bool is_due_a_vote(const struct replica *group, uint64_t id)
{
    struct plan_server servers[PLAN_SERVERS_MAX];

    for (unsigned i = 0; i < group->members.n; i++) {
        const struct replica_server *s = &group->members.servers[i];
        servers[i] = (struct plan_server){
            .region = region_of(s->address), .voter = s->voter, .answers = true, .caught_up = s->voter || s->id == id};
    }
    const struct plan_step step = plan_next(&replica_settings_newest(group)->placement, servers, group->members.n, 0);
    return step.kind == PLAN_PROMOTE && group->members.servers[step.server].id == id;
}

/* True if the other groups have made the first group's changes. Leaderless groups will do so later. */
static bool have_followed(const struct replica *r, const struct replacement_groups *others,
                          const struct replacement *now, bool with_votes)
{
    const bool is_removed = replica_members_find(r, now->old_id) == NULL;

    for (unsigned i = 0; i < others->n; i++) {
        const struct replica *group = others->list[i].replica;
        if (group != NULL && others->list[i].is_current &&
            (replica_change_pending(group) || replica_members_find(group, now->new_id) == NULL ||
             (is_removed && replica_members_find(group, now->old_id) != NULL) ||
             (with_votes && is_due_a_vote(group, now->new_id)))) {
            return false;
        }
    }
    return true;
}

static const char *take_step(struct replica *r, const struct replacement_groups *others, struct replacement *now)
{
    const struct replica_server *old = replica_members_find(r, now->old_id),
                                *added = replica_members_find(r, now->new_id);
    /* While the old node is down, promoting the new one before the removal would only raise the quorum. */
    const bool may_promote = old == NULL || replica_spares_is_up(r, old->id);
    const bool promotes = now->votes && replica_settings_newest(r)->placement.home[0] == '\0';

    if (now->new_id == 0) {
        return add_new(r, now);
    }
    if (added == NULL) {
        return end(r, now, "the new node was removed");
    }
    if (added->id != r->config.id && replica_change_not_ready(r, added->id) != NULL && !PLANT(PLANT_REPLACED_EARLY)) {
        return replica_spares_is_up(r, added->id) ? REPLACEMENT_CATCHES_UP : "the new node is not connected";
    }
    if (now->votes && !added->voter && replica_change_is_far(r, added->id)) {
        return PLAN_FAR;
    }
    if (may_promote && promotes && !added->voter) {
        return change(r, REPLICA_PROMOTE, added->id, "");
    }
    if ((may_promote && is_due_a_vote(r, added->id)) || !have_followed(r, others, now, may_promote)) {
        return "the groups of the regions change their members";
    }
    return old != NULL ? remove_old(r, old->id) : end(r, now, NULL);
}

void replacement_tick(struct replica *r, const struct replacement_groups *others)
{
    r->replacement.waits = "";
    if (r->dead || !replica_is_leader(r)) {
        return;
    }
    replica_spares_tick(r, others);
    struct replacement now = replica_settings_newest(r)->replacement;
    if (now.stage == REPLACEMENT_RUNNING && !replica_change_pending(r)) {
        r->replacement.waits = take_step(r, others, &now);
    }
}

/* --- Beginning ---------------------------------------------------------------------------------------------------- */

/* Returns the reason why this replacement is impossible, or NULL if it is possible. `old` and `address` may be NULL. */
static const char *objection(struct replica *r, const struct replica_server *old, const char *address)
{
    if (replica_feature_level(r) < LEVEL_REPLACEMENT) {
        return "a replacement needs feature level 9: run `lockstep upgrade`, or use `lockstep member` remove, add and "
               "promote";
    }
    if (old == NULL) {
        return "it is not a member of this cluster";
    }
    if (address == NULL) {
        return NULL;
    }
    const struct replica_server *there = replica_members_at(r, address);
    if (there != NULL && there != old) {
        return "the address is in use by another member";
    }
    if (strcmp(region_of(address), region_of(old->address)) != 0) {
        return "the new node must be in the region of the old one";
    }
    if (must_remove_first(r, old, address) && replica_spares_is_up(r, old->id)) {
        return "it is up, and the new node needs its address, or its place in a full cluster: stop it first";
    }
    return NULL;
}

static bool most_answer(struct replica *r)
{
    unsigned n = 0;

    for (unsigned i = 0; i < r->members.n; i++) {
        n += r->members.servers[i].voter && replica_change_is_responsive(r, r->members.servers[i].id);
    }
    return n > r->members.n_voters / 2;
}

static enum replica_status later(const char **why, const char *text)
{
    *why = text;
    return REPLICA_BUSY;
}

enum replica_status replacement_begin(struct replica *r, uint64_t id, const char *address, const char **why)
{
    const struct replacement last = replica_settings_newest(r)->replacement;
    const struct replica_server *old = replica_members_find(r, id);
    const struct member_health health = replica_spares_health(r, id);
    const bool runs = last.stage == REPLACEMENT_RUNNING;

    *why = "";
    if (r->dead || !replica_is_leader(r)) {
        return REPLICA_NOT_LEADER;
    }
    if (runs && last.old_id == id && (address == NULL || strcmp(address, last.address) == 0)) {
        return REPLICA_OK;
    }
    const char *impossible = objection(r, old, address);
    if (impossible != NULL) {
        *why = impossible;
        return REPLICA_CONFIG;
    }
    if (runs && id != last.new_id) {
        return later(why, "another replacement is under way: wait for it, or remove its new node to cancel it");
    }
    if (health.must_stay != NULL || !most_answer(r)) {
        return later(why, health.must_stay != NULL ? health.must_stay : "too few of the voters answer");
    }
    /* The new node has failed. Start over if the old one is still a member; else the next node inherits the vote. */
    if (runs && replica_members_find(r, last.old_id) != NULL) {
        (void)change(r, REPLICA_REMOVE, id, "");
        return later(why, "the unfinished replacement is being cancelled");
    }
    address = address != NULL ? address : replica_spares_find(r, region_of(old->address), id);
    if (address == NULL) {
        return later(why, replacement_no_spare);
    }
    struct replacement next = {.stage = REPLACEMENT_RUNNING, .votes = runs ? last.votes : old->voter, .old_id = id};
    (void)snprintf(next.address, sizeof next.address, "%s", address);
    const enum replica_status status = record(r, &next, why);
    if (status == REPLICA_OK) {
        replica_print(r, 1, "replacing node %" PRIu64 ", which is %s, by the node at %s", id,
                      replica_spares_is_up(r, id) ? "up" : "down", next.address);
    }
    return status;
}

const struct replacement *replacement_newest(struct replica *r)
{
    return &replica_settings_newest(r)->replacement;
}

void replacement_status(struct replica *r, struct replacement_status *status)
{
    status->last = replica_settings_committed(r)->replacement;
    status->waits = r->replacement.waits != NULL ? r->replacement.waits : "";
    status->n_spares = replica_spares_list(r, status->spares);
}
