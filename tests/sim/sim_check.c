#include "tests/sim/sim_check.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "tests/sim/sim_env.h"

void sim_check_init(struct sim_check *check, struct sim_world *world)
{
    memset(check, 0, sizeof *check);
    check->world = world;
    check->clock_ahead_max_ms = 1000;
}

void sim_check_fini(struct sim_check *check)
{
    free(check->committed);
    free(check->leads);
    memset(check, 0, sizeof *check);
}

static struct sim_applied *committed_at(struct sim_check *check, uint64_t index)
{
    if (index >= check->committed_capacity) {
        uint64_t capacity = check->committed_capacity == 0 ? 1024 : check->committed_capacity;

        while (capacity <= index) {
            capacity *= 2;
        }
        check->committed = realloc(check->committed, capacity * sizeof *check->committed);
        assert(check->committed != NULL);
        memset(check->committed + check->committed_capacity, 0,
               (capacity - check->committed_capacity) * sizeof *check->committed);
        check->committed_capacity = capacity;
    }
    return &check->committed[index];
}

static void check_same(struct sim_check *check, unsigned node, const struct sim_applied *known,
                       const struct sim_applied *applied)
{
    struct sim_world *world = check->world;
    uint64_t index = applied->index;

    if (known->content != applied->content || known->term != applied->term) {
        sim_world_violation(world, "log matching",
                            "node %u applies another entry at index %" PRIu64 " (term %" PRIu64 ") than was applied "
                            "there before (term %" PRIu64 "); acknowledged up to %" PRIu64,
                            node + 1, index, applied->term, known->term, check->acknowledged);
    } else if (known->revision != applied->revision) {
        sim_world_violation(world, "equal revision",
                            "node %u has revision %" PRIu64 " at index %" PRIu64 ", others %" PRIu64, node + 1,
                            applied->revision, index, known->revision);
    } else if (known->digest != applied->digest || known->keys != applied->keys) {
        sim_world_violation(world, "equal digest",
                            "node %u has digest %016" PRIx64 " and %" PRIu64 " keys at index %" PRIu64
                            ", others %016" PRIx64 " and %" PRIu64,
                            node + 1, applied->digest, applied->keys, index, known->digest, known->keys);
    } else if (known->time_ms != applied->time_ms) {
        sim_world_violation(world, "equal time",
                            "node %u has cluster time %" PRIu64 " at index %" PRIu64 ", others %" PRIu64, node + 1,
                            applied->time_ms, index, known->time_ms);
    }
}

void sim_check_applied(struct sim_check *check, unsigned node, const struct sim_applied *applied)
{
    struct sim_applied *known = committed_at(check, applied->index);

    assert(applied->content != 0);
    check->applies++;
    if (known->content == 0) {
        *known = *applied;
    } else {
        check_same(check, node, known, applied);
    }
    if (applied->index > check->highest_applied) {
        check->highest_applied = applied->index;
    }
}

void sim_check_installed(struct sim_check *check, unsigned node, const struct sim_applied *content)
{
    uint64_t index = content->index;

    if (index > check->highest_applied + 64) { /* highest_applied doesn't count configurations and the first entries of
                                                * leaders */
        sim_world_violation(check->world, "snapshots",
                            "node %u has a snapshot of index %" PRIu64 ", but %" PRIu64
                            " is the last index that any node has applied",
                            node + 1, index, check->highest_applied);
        return;
    }
    while (index > 0 && committed_at(check, index)->content == 0) {
        index--; /* not a command: the content is still that of the entry before */
    }
    if (index > 0) {
        struct sim_applied same = *committed_at(check, index);

        same.digest = content->digest;
        same.revision = content->revision;
        same.keys = content->keys;
        same.time_ms = content->time_ms;
        check_same(check, node, committed_at(check, index), &same);
    }
}

/* NULL: nobody was seen to lead this term. Terms mostly rise, so the newest entries come first. */
static struct sim_lead *lead_of(const struct sim_check *check, uint64_t term)
{
    for (size_t i = check->leads_n; i-- > 0;) {
        if (check->leads[i].term == term) {
            return &check->leads[i];
        }
    }
    return NULL;
}

void sim_check_leads(struct sim_check *check, uint64_t id, uint64_t term)
{
    const struct sim_lead *known = lead_of(check, term);

    if (known == NULL) {
        if (check->leads_n == check->leads_capacity) {
            check->leads_capacity = check->leads_capacity == 0 ? 64 : 2 * check->leads_capacity;
            check->leads = realloc(check->leads, check->leads_capacity * sizeof *check->leads);
            assert(check->leads != NULL);
        }
        check->leads[check->leads_n++] = (struct sim_lead){.term = term, .id = id};
        check->elections++;
    } else if (known->id != id) {
        sim_world_violation(check->world, "one leader per term",
                            "nodes %" PRIu64 " and %" PRIu64 " both lead term %" PRIu64, known->id, id, term);
    }
}

void sim_check_term_begins(struct sim_check *check, uint64_t term, uint64_t first, uint64_t prev_term)
{
    struct sim_lead *lead = lead_of(check, term);

    if (lead != NULL && lead->first == 0) {
        lead->first = first;
        lead->prev_term = prev_term;
    }
}

uint64_t sim_check_term_before(const struct sim_check *check, uint64_t term, uint64_t index)
{
    const struct sim_lead *lead = lead_of(check, term);

    return lead == NULL || lead->first == 0 ? 0 : index == lead->first ? lead->prev_term : term;
}

/* Behind the slowest wall clock: the way of an echo between regions. */
#define LAG_MS_MAX 150

/* Some leader may have gone on from the highest stamp so far, with a fast clock and slewing. */
static void advance_bound(struct sim_check *check)
{
    check->bound_us += (check->world->now_us - check->bound_at_us) * 26 / 25;
    check->bound_at_us = check->world->now_us;
}

void sim_check_first_stamp(struct sim_check *check, uint64_t time_ms, uint64_t echo_us)
{
    advance_bound(check);
    if (time_ms * 1000 > check->bound_us) {
        const uint64_t step_us = time_ms * 1000 - check->bound_us;
        check->bound_us += step_us <= echo_us && step_us <= LAG_MS_MAX * UINT64_C(1000) ? step_us : 0;
    }
}

void sim_check_fresh_echo(struct sim_check *check, uint64_t time_ms)
{
    advance_bound(check);
    check->bound_us = time_ms * 1000 > check->bound_us ? time_ms * 1000 : check->bound_us;
}

void sim_check_stamp(struct sim_check *check, unsigned node, uint64_t time_ms, bool fresh)
{
    const uint64_t true_ms = SIM_EPOCH_MS + check->world->now_us / 1000;
    const int64_t ahead = (int64_t)(time_ms - true_ms);

    if (node + 1 == check->wild_clock) {
        check->bound_us = time_ms * 1000 > check->bound_us ? time_ms * 1000 : check->bound_us;
        return;
    }

    /* The rates of clocks differ by up to 1 %, and cluster time may slew by as much. */
    if (ahead > check->clock_ahead_max_ms + (int64_t)(check->world->now_us / 1000 / 50)) {
        sim_world_violation(check->world, "cluster time", "node %u stamps a cluster time that is %" PRId64 " ms ahead",
                            node + 1, ahead);
    }
    if (!check->world->time_may_lag && -ahead > (int64_t)sim_clock_error_max_ms(check->world) + LAG_MS_MAX) {
        sim_world_violation(check->world, "cluster time", "node %u stamps a cluster time that lags by %" PRId64 " ms",
                            node + 1, -ahead);
    }
    advance_bound(check);
    if (fresh) {
        check->bound_us = time_ms * 1000 > check->bound_us ? time_ms * 1000 : check->bound_us;
    } else if (time_ms * 1000 > check->bound_us + 5000) {
        sim_world_violation(check->world, "cluster time", "node %u moves cluster time forward by %" PRIu64 " ms",
                            node + 1, time_ms - check->bound_us / 1000);
    }
}

void sim_check_reply(struct sim_check *check, unsigned node, uint64_t index, uint64_t floor, bool read,
                     const char *what)
{
    if (read ? index < floor : index <= floor) {
        sim_world_violation(check->world, read ? "stale read" : "real-time order",
                            "node %u answered from index %" PRIu64 ", but %" PRIu64
                            " was acknowledged before the request was made: %s",
                            node + 1, index, floor, what);
    }
}

void sim_check_shown(struct sim_check *check, uint64_t index)
{
    if (index > check->acknowledged) {
        check->acknowledged = index;
    }
}

void sim_check_log_kept(struct sim_check *check, unsigned node, const struct replica_info *info, uint64_t keep_bytes)
{
    uint64_t bytes = 0;

    for (uint64_t index = info->log_start + 1; index <= info->snapshot.index; index++) {
        bytes += committed_at(check, index)->bytes;
    }
    if (bytes > keep_bytes) {
        sim_world_violation(check->world, "log is bounded",
                            "node %u keeps %" PRIu64 " bytes of log from %" PRIu64 " to its snapshot of index %" PRIu64
                            ", but %" PRIu64 " are allowed",
                            node + 1, bytes, info->log_start, info->snapshot.index, keep_bytes);
    }
}

void sim_check_progress(struct sim_check *check, unsigned node, const struct replica_info *info,
                        struct sim_progress *before)
{
    if (info->commit < before->commit) {
        sim_world_violation(check->world, "commit never regresses", "node %u went from index %" PRIu64 " to %" PRIu64,
                            node + 1, before->commit, info->commit);
    }
    if (info->applied < before->applied || info->applied > info->commit) {
        sim_world_violation(check->world, "applied up to commit",
                            "node %u: applied %" PRIu64 ", before %" PRIu64 ", commit %" PRIu64, node + 1,
                            info->applied, before->applied, info->commit);
    }
    if (info->term < before->term) {
        sim_world_violation(check->world, "term never regresses", "node %u went from term %" PRIu64 " to %" PRIu64,
                            node + 1, before->term, info->term);
    }
    if (info->leader != 0 && info->role != REPLICA_REMOVED) {
        sim_check_leads(check, info->leader, info->term);
    }
    if (info->digest_mismatches > 0 && !check->differences_expected) {
        sim_world_violation(check->world, "equal digest", "node %u reports %" PRIu64 " digest mismatches", node + 1,
                            info->digest_mismatches);
    }
    before->term = info->term;
    before->commit = info->commit;
    before->applied = info->applied;
}

static uint64_t servers_hash(const struct replica_info *info)
{
    uint64_t hash = info->n_servers;

    for (unsigned i = 0; i < info->n_servers; i++) {
        const struct replica_server *s = &info->servers[i];

        hash = XXH3_64bits_withSeed(s->address, strlen(s->address), hash * 31 + s->id * 2 + s->voter);
    }
    return hash;
}

/* Has no region a majority of the voters? */
static bool servers_are_spread(const struct replica_info *info)
{
    unsigned voters = 0, most = 0;

    for (unsigned i = 0; i < info->n_servers; i++) {
        unsigned here = 0;
        for (unsigned k = 0; k < info->n_servers; k++) {
            here += info->servers[k].voter &&
                    strcmp(region_of(info->servers[i].address), region_of(info->servers[k].address)) == 0;
        }
        most = here > most ? here : most;
        voters += info->servers[i].voter;
    }
    return most <= voters / 2;
}

/* Once a group survives the loss of any region, each further configuration must do so, too. */
static void check_spread(struct sim_check *check, const struct sim_committed_servers *now)
{
    const struct sim_committed_servers *before = NULL;

    for (unsigned i = 0; i < check->n_configurations; i++) {
        const struct sim_committed_servers *c = &check->configurations[i];
        before = c->index < now->index && (before == NULL || c->index > before->index) ? c : before;
    }
    if (now->survives_region && !now->is_spread && before != NULL && before->survives_region && before->is_spread) {
        sim_world_violation(check->world, "regions",
                            "the configuration of index %" PRIu64 " gives one region a majority of the voters",
                            now->index);
    }
}

void sim_check_configuration(struct sim_check *check, unsigned node, const struct replica_info *info)
{
    struct sim_committed_servers *known = NULL;

    if (info->n_servers == 0) {
        return;
    }
    for (unsigned i = 0; i < check->n_configurations; i++) {
        struct sim_committed_servers *c = &check->configurations[i];

        known = c->index == info->configuration_index ? c : known;
        if (info->applied >= c->index && info->configuration_index < c->index) {
            sim_world_violation(check->world, "configurations",
                                "node %u has applied %" PRIu64 " and uses the configuration of index %" PRIu64
                                ", but there is a newer one of index %" PRIu64,
                                node + 1, info->applied, info->configuration_index, c->index);
        }
    }
    if (!info->configuration_committed) {
        return;
    }
    if (known == NULL) {
        if (check->n_configurations < SIM_CONFIGURATIONS_MAX) {
            struct sim_committed_servers *c = &check->configurations[check->n_configurations++];
            *c = (struct sim_committed_servers){.index = info->configuration_index,
                                                .hash = servers_hash(info),
                                                .survives_region = info->placement.survives_region,
                                                .is_spread = servers_are_spread(info)};
            check_spread(check, c);
        }
    } else if (known->hash != servers_hash(info)) {
        sim_world_violation(check->world, "configurations",
                            "node %u has another configuration than others at index %" PRIu64, node + 1,
                            info->configuration_index);
    }
}
