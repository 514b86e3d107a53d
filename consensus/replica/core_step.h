/* Shared by the files that build events for libraft, or read its messages. Only this header includes raft.h. */
#ifndef LOCKSTEP_CONSENSUS_REPLICA_CORE_STEP_H
#define LOCKSTEP_CONSENSUS_REPLICA_CORE_STEP_H

#include <raft.h>

#include "consensus/replica/internal.h"

struct core_private {
    struct raft raft;
    struct raft_entry entries[MESSAGE_ENTRIES_MAX]; /* scratch space for the entries of one AppendEntries */
    uint64_t updates_with_entries;                  /* tells whether a step kept the entries it was given */
    uint64_t leader_term;                           /* term of the last contact with libraft's current leader */
    /* libraft's answer to RAFT_INSTALL_SNAPSHOT. */
    bool install_accepted;
    struct raft_snapshot_metadata install;
};

static inline struct core_private *core_private(const struct replica *r)
{
    return r->core.private;
}

/* Only core.c changes libraft through its API, and only core_overrides.c in other ways. */
static inline const struct raft *core_raft(const struct replica *r)
{
    return &r->core.private->raft;
}

/* Who owns the data of the entries that an event brings. */
enum core_source {
    CORE_FROM_FRAME, /* borrowed from a frame: copy it */
    CORE_FROM_CALLER /* malloc'd: take it */
};

/* Hand one event to libraft, and carry out the update that it answers with. Returns libraft's result, which is 0 on
 * success. The node may have stopped meanwhile, so check r->dead. */
int replica_step(struct replica *r, struct raft_event *event, enum core_source source);

static inline void core_receive(struct replica *r, struct raft_message *message)
{
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {.message = message}};

    (void)replica_step(r, &event, CORE_FROM_FRAME);
}

/* These two functions of core_events.c stop this node if they fail, and return false then. The second is for events
 * that libraft has no reason to refuse. */
bool core_decode_or_stop(struct replica *r, const void *data, size_t len, struct raft_configuration *conf);
bool core_step_or_stop(struct replica *r, struct raft_event *event, const char *refused);

#endif
