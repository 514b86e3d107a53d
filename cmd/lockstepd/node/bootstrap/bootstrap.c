#include "cmd/lockstepd/node/bootstrap/bootstrap.h"

#include <inttypes.h>
#include <stdio.h>

void bootstrap_init(struct bootstrap_state *f, const struct config *config, bool is_initial_member, uint64_t now_ms)
{
    *f = (struct bootstrap_state){.is_initial_member = is_initial_member,
                                  .listens = is_initial_member && (config->wait_for_init || config->spare != NULL),
                                  .needs_init = is_initial_member && config->wait_for_init,
                                  .tick_ms = now_ms};
}

void bootstrap_tick(struct bootstrap_state *f, uint64_t now_ms)
{
    const uint64_t gap_ms = now_ms - f->tick_ms;

    f->listened_ms += gap_ms < BOOTSTRAP_TICK_MS_MAX ? gap_ms : BOOTSTRAP_TICK_MS_MAX;
    f->tick_ms = now_ms;
}

void bootstrap_record_claim(struct bootstrap_state *f, enum bootstrap_claim claim, const struct config_member *claimant)
{
    if (f->is_initial_member && !f->has_data && claim != CLAIM_NONE && claim >= bootstrap_claim(f)) {
        f->claim = claim;
        f->claimant = *claimant;
        f->claim_until_ms = f->listened_ms + BOOTSTRAP_CLAIM_MS;
    }
}

enum bootstrap_claim bootstrap_claim(const struct bootstrap_state *f)
{
    return !f->has_data && f->listened_ms < f->claim_until_ms ? f->claim : CLAIM_NONE;
}

void bootstrap_order(struct bootstrap_state *f)
{
    f->listens = f->needs_init = false;
}

void bootstrap_permit(struct bootstrap_state *f)
{
    f->needs_init = false;
}

/* A node with data in one group was initialised. Its other groups may not have elected a leader before it restarted. */
bool bootstrap_needs_init(const struct bootstrap_state *f)
{
    return f->needs_init && !f->has_data;
}

enum bootstrap_stage bootstrap_stage(const struct bootstrap_state *f, const struct bootstrap_links *links)
{
    if (links->objects != 0 || bootstrap_claim(f) != CLAIM_NONE) {
        return BOOTSTRAP_REFUSED;
    }
    if ((f->listens && !f->has_data && f->listened_ms < BOOTSTRAP_LISTEN_MS) ||
        (links->is_silent != 0 && f->listened_ms < BOOTSTRAP_SILENCE_MS)) {
        return BOOTSTRAP_LISTENING;
    }
    if (!bootstrap_needs_init(f)) {
        return BOOTSTRAP_ELECTING;
    }
    return links->is_unlinked != 0 ? BOOTSTRAP_INCOMPLETE : BOOTSTRAP_READY;
}

enum replica_founding bootstrap_rule(enum bootstrap_stage stage)
{
    return stage <= BOOTSTRAP_LISTENING ? REPLICA_ABSTAINS
           : stage <= BOOTSTRAP_READY   ? REPLICA_FOLLOWS
                                        : REPLICA_FOUNDS;
}

const char *bootstrap_stage_name(enum bootstrap_stage stage)
{
    static const char *const names[] = {
        [BOOTSTRAP_REFUSED] = "refused", [BOOTSTRAP_LISTENING] = "listening", [BOOTSTRAP_INCOMPLETE] = "incomplete",
        [BOOTSTRAP_READY] = "ready",     [BOOTSTRAP_ELECTING] = "electing",   [BOOTSTRAP_OVER] = "over"};

    return names[stage];
}

static void explain_claim(const struct bootstrap_state *f, char text[BOOTSTRAP_TEXT_BYTES])
{
    const struct config_member *by = &f->claimant;

    (void)snprintf(text, BOOTSTRAP_TEXT_BYTES,
                   "node %" PRIu64 "%s%.64s belongs to a cluster that had a node at this address, so this empty node "
                   "founds none. %s",
                   by->id, by->host[0] != '\0' ? " at " : "", by->host,
                   f->claim == CLAIM_CERTAIN
                       ? "To rejoin that cluster, start this node with the option spare. To begin anew, stop all its "
                         "nodes, and empty their directories"
                       : "If that is this node's cluster, start this node with the options join and spare, or recover "
                         "its lost shard. If not, remove this address from that cluster, or stop that cluster");
}

void bootstrap_explain(const struct bootstrap_state *f, const struct bootstrap_links *links,
                       char text[BOOTSTRAP_TEXT_BYTES])
{
    static const char *const texts[] = {
        [BOOTSTRAP_LISTENING] = "this node has no data, and listens for a cluster that knows it",
        [BOOTSTRAP_READY] = ("this node has no data, and waits. If the cluster is new, run `lockstep init`. If it is "
                             "not, start the nodes that have its data, or restore it"),
        [BOOTSTRAP_ELECTING] = "the founders elect their first leader"};
    const enum bootstrap_stage stage = bootstrap_stage(f, links);

    if (bootstrap_claim(f) != CLAIM_NONE) {
        explain_claim(f, text);
    } else if (stage == BOOTSTRAP_REFUSED) {
        (void)snprintf(text, BOOTSTRAP_TEXT_BYTES,
                       "node %" PRIu64 " refuses this empty node, and may have the cluster's data: the log says why",
                       links->objects);
    } else if (stage == BOOTSTRAP_INCOMPLETE) {
        (void)snprintf(text, BOOTSTRAP_TEXT_BYTES,
                       "this node has no data, and no link to node %" PRIu64 ". Start that node, and check its member "
                       "lines and peer port. If the cluster is new, run `lockstep init` when all founders run",
                       links->is_unlinked);
    } else {
        (void)snprintf(text, BOOTSTRAP_TEXT_BYTES, "%s", texts[stage]);
    }
}
