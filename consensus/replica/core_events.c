/* Events for libraft that any part of the replica may send, in terms that need no raft.h. */
#include "consensus/replica/core_step.h"

enum core_submit replica_core_submit(struct replica *r, enum wal_entry_type type, void *data, size_t len)
{
    /* libraft only tests `batch` for NULL, and never frees a submitted one. */
    struct raft_entry entry = {
        .term = r->core.term, .type = (enum raft_entry_type)type, .buf = {data, len}, .batch = data};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = &entry, .n = 1}};
    const int rv = replica_step(r, &event, CORE_FROM_CALLER);

    return rv == 0 ? CORE_SUBMITTED : rv == RAFT_NOTLEADER ? CORE_REFUSED : CORE_FAILED;
}

void replica_core_persisted(struct replica *r, uint64_t index)
{
    struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES, .persisted_entries = {.index = index}};

    (void)replica_step(r, &event, CORE_FROM_CALLER);
}

void replica_core_transfer(struct replica *r, uint64_t id)
{
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer = {.server_id = id}};

    if (replica_step(r, &event, CORE_FROM_CALLER) != 0 && !r->dead) {
        replica_print(r, 1, "the consensus core refused to transfer leadership");
    }
}

bool core_decode_or_stop(struct replica *r, const void *data, size_t len, struct raft_configuration *conf)
{
    const struct raft_buffer buf = {(void *)(uintptr_t)data, len};

    if (raft_configuration_decode(&buf, conf) != 0) {
        replica_fail_stop(r, ENV_CAUSE_GROUP, "a committed configuration can't be read",
                          "run the version that this cluster runs");
        return false;
    }
    return true;
}

bool core_step_or_stop(struct replica *r, struct raft_event *event, const char *refused)
{
    if (replica_step(r, event, CORE_FROM_CALLER) != 0 && !r->dead) {
        replica_fail_stop(r, ENV_CAUSE_GROUP, refused, REPLICA_ADVICE_REPORT);
    }
    return !r->dead;
}

bool replica_core_configured(struct replica *r, const struct configuration_entry *c)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION, .configuration = {.index = c->index}};

    return core_decode_or_stop(r, c->data, c->len, &event.configuration.conf) &&
           core_step_or_stop(r, &event, "the consensus core refused a committed configuration");
}

bool replica_core_snapshot(struct replica *r, uint64_t index, uint64_t term, const struct configuration_entry *c,
                           uint64_t drop)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT};

    event.snapshot.metadata.index = index;
    event.snapshot.metadata.term = term;
    event.snapshot.metadata.configuration_index = c->index;
    event.snapshot.trailing = (unsigned)(index - drop);
    return core_decode_or_stop(r, c->data, c->len, &event.snapshot.metadata.configuration) &&
           core_step_or_stop(r, &event, "the consensus core refused a snapshot");
}

bool replica_core_installed(struct replica *r)
{
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT,
                               .persisted_snapshot = {.metadata = r->core.private->install, .offset = 0, .last = true}};

    return core_step_or_stop(r, &event, "the consensus core refused an installed snapshot");
}
