#include "cmd/lockstepd/node/founding/founding.h"

#include <inttypes.h>
#include <stdio.h>

void founding_init(struct founding *f, const struct config *config, bool is_founder, uint64_t now_ms)
{
    *f = (struct founding){.is_founder = is_founder,
                           .listens = is_founder && (config->wait_for_init || config->spare != NULL),
                           .needs_init = is_founder && config->wait_for_init,
                           .start_ms = now_ms};
}

void founding_hear(struct founding *f, enum founding_claim claim, const struct config_member *claimant, uint64_t now_ms)
{
    if (f->is_founder && !f->has_data && claim != CLAIM_NONE && claim >= founding_claim(f, now_ms)) {
        f->claim = claim;
        f->claimant = *claimant;
        f->claim_until_ms = now_ms + FOUNDING_CLAIM_MS;
    }
}

enum founding_claim founding_claim(const struct founding *f, uint64_t now_ms)
{
    return !f->has_data && now_ms < f->claim_until_ms ? f->claim : CLAIM_NONE;
}

void founding_permit(struct founding *f)
{
    f->needs_init = false;
}

/* A node with data in one group was initialised. Its other groups may not have elected a leader before it restarted. */
bool founding_needs_init(const struct founding *f)
{
    return f->needs_init && !f->has_data;
}

enum founding_stage founding_stage(const struct founding *f, const struct founding_links *links, uint64_t now_ms)
{
    if (links->objects != 0 || founding_claim(f, now_ms) != CLAIM_NONE) {
        return FOUNDING_REFUSED;
    }
    if ((f->listens && !f->has_data && now_ms < f->start_ms + FOUNDING_LISTEN_MS) ||
        (links->is_silent != 0 && now_ms < f->start_ms + FOUNDING_SILENCE_MS)) {
        return FOUNDING_LISTENING;
    }
    if (!founding_needs_init(f)) {
        return FOUNDING_ELECTING;
    }
    return links->is_unlinked != 0 ? FOUNDING_INCOMPLETE : FOUNDING_READY;
}

enum replica_founding founding_rule(enum founding_stage stage)
{
    return stage <= FOUNDING_LISTENING ? REPLICA_ABSTAINS : stage <= FOUNDING_READY ? REPLICA_FOLLOWS : REPLICA_FOUNDS;
}

const char *founding_stage_name(enum founding_stage stage)
{
    static const char *const names[] = {
        [FOUNDING_REFUSED] = "refused", [FOUNDING_LISTENING] = "listening", [FOUNDING_INCOMPLETE] = "incomplete",
        [FOUNDING_READY] = "ready",     [FOUNDING_ELECTING] = "electing",   [FOUNDING_OVER] = "over"};

    return names[stage];
}

static void explain_claim(const struct founding *f, char text[FOUNDING_TEXT_BYTES])
{
    const struct config_member *by = &f->claimant;

    (void)snprintf(text, FOUNDING_TEXT_BYTES,
                   "node %" PRIu64 "%s%.64s belongs to a cluster that had a node at this address, so this empty node "
                   "founds none. %s",
                   by->id, by->host[0] != '\0' ? " at " : "", by->host,
                   f->claim == CLAIM_CERTAIN
                       ? "To rejoin that cluster, start this node with the option spare. To begin anew, stop all its "
                         "nodes, and empty their directories"
                       : "If that is this node's cluster, start this node with the options join and spare, or recover "
                         "its lost shard. If not, remove this address from that cluster, or stop that cluster");
}

void founding_explain(const struct founding *f, const struct founding_links *links, uint64_t now_ms,
                      char text[FOUNDING_TEXT_BYTES])
{
    static const char *const texts[] = {
        [FOUNDING_LISTENING] = "this node has no data, and listens for a cluster that knows it",
        [FOUNDING_READY] = ("this node has no data, and waits. If the cluster is new, run `lockstep init`. If it is "
                            "not, start the nodes that have its data, or restore it"),
        [FOUNDING_ELECTING] = "the founders elect their first leader"};
    const enum founding_stage stage = founding_stage(f, links, now_ms);

    if (founding_claim(f, now_ms) != CLAIM_NONE) {
        explain_claim(f, text);
    } else if (stage == FOUNDING_REFUSED) {
        (void)snprintf(text, FOUNDING_TEXT_BYTES,
                       "node %" PRIu64 " refuses this empty node, and may have the cluster's data: the log says why",
                       links->objects);
    } else if (stage == FOUNDING_INCOMPLETE) {
        (void)snprintf(text, FOUNDING_TEXT_BYTES,
                       "this node has no data, and no link to node %" PRIu64 ". Start that node, and check its member "
                       "lines and peer port. If the cluster is new, run `lockstep init` when all founders run",
                       links->is_unlinked);
    } else {
        (void)snprintf(text, FOUNDING_TEXT_BYTES, "%s", texts[stage]);
    }
}
