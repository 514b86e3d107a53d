/* AppendEntries from a leader, and the answers to those that this leader has sent. Whatever libraft would only assert
 * is checked here: its packaged build has no assertions, and bytes from a peer must never trip one. */
#include <assert.h>
#include <stdlib.h>

#include "consensus/replica/core_overrides.h"
#include "consensus/replica/core_step.h"

/* A run of entries, and the entry before it. */
struct run {
    uint64_t prev_index, prev_term;
    const struct message_entry *entries;
    unsigned n;
};

/* Hand one run of an AppendEntries to libraft. */
static void append_run(struct replica *r, const struct replica_peer *peer, const struct message *m,
                       const struct run *run)
{
    struct core_private *core = core_private(r);
    struct raft_message message = {.type = RAFT_APPEND_ENTRIES, .server_id = peer->id, .server_address = peer->address};
    struct raft_append_entries *args = &message.append_entries;
    const uint64_t kept_before = core->updates_with_entries;
    const uint64_t last = run->prev_index + run->n;
    /* libraft wants a batch that it frees itself when it does not keep the entries. Their data is borrowed from the
     * frame, so the batch is a token; after an update that kept entries the token is ours to free. */
    void *token = NULL;

    if (run->n > 0) {
        token = malloc(1);
        if (token == NULL) {
            return; /* as if the frame had been lost */
        }
    }
    for (unsigned i = 0; i < run->n; i++) {
        const struct message_entry *e = &run->entries[i];
        core->entries[i] = (struct raft_entry){.term = e->term,
                                               .type = (enum raft_entry_type)e->type,
                                               .buf = {(void *)(uintptr_t)e->data, e->len},
                                               .batch = token};
    }
    args->version = 2;
    args->term = m->term;
    args->prev_log_index = run->prev_index;
    args->prev_log_term = run->prev_term;
    /* If leader_commit is above its commit index, libraft sets that index to the lower of leader_commit and the
     * message's last entry. For entries that are sent again, that can lower the index. Capping leader_commit at the
     * last entry prevents it. */
    args->leader_commit = m->append.commit < last ? m->append.commit : last;
    args->entries = core->entries;
    args->n_entries = run->n;
    core_receive(r, &message);
    if (core->updates_with_entries != kept_before) {
        free(token);
    }
}

/* libraft remembers one change that may not be committed, and the configuration before it. A follower may hold two
 * changes that it has not applied yet. If the second one were rolled back, libraft would go back too far. So before
 * libraft gets a further change, this function reports the one before as committed. That is true: a leader proposes a
 * change only after the one before is committed, and the leader's log equals ours up to `prev_index`. */
static void commit_previous_change(struct replica *r, uint64_t prev_index, uint64_t prev_term)
{
    const struct raft *raft = core_raft(r);
    struct raft_event event = {.type = RAFT_CONFIGURATION};
    struct raft_buffer buf;
    const uint64_t index = raft->configuration_uncommitted_index;

    if (index == 0 || index > prev_index || prev_index > wal_last(r->log.wal) ||
        wal_term_of(r->log.wal, prev_index) != prev_term || PLANT(PLANT_CHANGE_ROLLBACK)) {
        return;
    }
    int rv = raft_configuration_encode(&raft->configuration, &buf);
    if (rv == 0) {
        rv = raft_configuration_decode(&buf, &event.configuration.conf);
        raft_free(buf.base);
    }
    event.configuration.index = index;
    if (rv != 0 || replica_step(r, &event, CORE_FROM_CALLER) != 0) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE, "a configuration could not be copied", "give this node more memory");
    }
}

/* Split the entries so that a configuration change is always the first of its run. libraft takes the index of the
 * first new entry for that of the change, and otherwise could not roll the change back. */
void replica_append_entries(struct replica *r, const struct replica_peer *peer, const struct message *m,
                            const struct message_entry *entries, unsigned n)
{
    struct run run = {.prev_index = m->append.prev_index, .prev_term = m->append.prev_term};
    unsigned at = 0;

    do {
        unsigned end = at + 1;
        while (end < n && entries[end].type != WAL_CHANGE) {
            end++;
        }
        run.entries = entries + at;
        run.n = (end < n ? end : n) - at;
        if (run.n > 0 && entries[at].type == WAL_CHANGE && run.prev_index + 1 > replica_core_change(r)) {
            commit_previous_change(r, run.prev_index, run.prev_term);
        }
        if (r->dead) {
            return;
        }
        append_run(r, peer, m, &run);
        if (run.n > 0) {
            run.prev_index += run.n;
            run.prev_term = entries[at + run.n - 1].term;
        }
        at += run.n;
    } while (at < n && !r->dead);
}

/* Refuse an AppendEntries of an old term. libraft would leave last_log_index unset in its answer. With a previous
 * index of 0 that reads as a success, and the leader of the current term could believe it. */
static void refuse(struct replica *r, const struct replica_peer *peer, const struct message *m)
{
    const uint64_t rejected = m->append.prev_index > 0 ? m->append.prev_index : 1;
    const uint64_t last = wal_last(r->log.wal);
    const struct message out = {.type = MESSAGE_APPEND_RESULT,
                                .term = r->core.term,
                                .append_result = {.rejected = rejected,
                                                  .last_index = last < rejected ? last : rejected - 1,
                                                  .features = 1, /* this node reports its capacity */
                                                  .capacity = core_raft(r)->capacity}};

    (void)replica_send(r, peer->id, &out);
}

/* Entries up to the snapshot are the same in every leader's log. The message may begin before what libraft here still
 * holds, which libraft takes for a gap, or for a log that has to be overwritten. Then let it begin after the snapshot
 * instead. Returns the number of entries that are skipped. */
static unsigned skip_compacted(const struct replica *r, struct message *m)
{
    const struct replica_snapshot_info *newest = &r->snapshots.newest;
    const uint64_t prev = m->append.prev_index;

    if (prev >= newest->index || prev >= r->compaction.log_start) {
        return 0;
    }
    const uint64_t skip = newest->index - prev;
    const unsigned n = skip < m->append.n_entries ? (unsigned)skip : m->append.n_entries;
    m->append.prev_index = newest->index;
    m->append.prev_term = newest->term;
    m->append.n_entries -= n;
    return n;
}

/* True if this configuration may be appended to the local log. Otherwise it reports why not. */
static bool check_change(struct replica *r, const struct replica_peer *peer, const struct message_entry *entry)
{
    struct configuration_settings settings = {0};

    if (!replica_settings_decode(entry->data, entry->len, &settings)) {
        replica_print(r, 0, "this version can't read a configuration from node %llu: run the same version on all nodes",
                      (unsigned long long)peer->id);
        return false;
    }
    if (!replica_features_check(r, settings.feature_level)) {
        return false;
    }
    if (!replica_same_rates(r, &settings)) {
        replica_print(
            r, 0,
            "node %llu and its cluster run with clock-rate-error %u, and this node doesn't. Start it with the "
            "cluster's value: leases are only safe if all nodes agree",
            (unsigned long long)peer->id, settings.rho_ppm);
        return false;
    }
    return true;
}

static bool check_entry(struct replica *r, const struct replica_peer *peer, const struct message_entry *entry)
{
    if (entry->type == WAL_CHANGE && !check_change(r, peer, entry)) {
        return false;
    }
    if (entry->len > REPLICA_ENTRY_BYTES_MAX + REPLICA_CONFIGURATION_BYTES) {
        replica_print(r, 0, "node %llu sent an entry of %u bytes, which is more than any node may propose",
                      (unsigned long long)peer->id, entry->len);
        return false;
    }
    return true;
}

/* Returns how many of these entries may be appended here. That is 0 if the disk is full, or memory is short.
 * The message is a heartbeat then, and this node stays a follower that reads and votes. `append` is NULL for entries
 * that this node has fetched. */
static unsigned acceptable(struct replica *r, const struct replica_peer *peer, const struct message_append *append,
                           const struct message_entry *entries, unsigned n)
{
    uint64_t bytes = ENV_BLOCK;
    unsigned good = 0;

    while (good < n && check_entry(r, peer, &entries[good])) {
        bytes += entries[good++].len + REPLICA_RECORD_BYTES;
    }
    if (good > 0 && (wal_free_bytes(r->log.wal) < bytes || replica_log_fills_memory(r))) {
        return 0;
    }
    return good == 0 || append == NULL ||
                   replica_may_store(r, append->prev_index + 1, bytes, append->commit > append->prev_index)
               ? good
               : 0;
}

/* True if appending these entries would discard a committed one. */
static bool contradicts(const struct replica *r, const struct message_append *append,
                        const struct message_entry *entries)
{
    const uint64_t prev = append->prev_index, committed = replica_log_known_commit(r);
    bool differs = replica_loss_contradicts(r, (struct log_position){append->prev_term, prev});

    for (unsigned i = 0; i < append->n_entries && prev + i < committed && !differs; i++) {
        differs = replica_loss_contradicts(r, (struct log_position){entries[i].term, prev + i + 1});
    }
    return differs;
}

void replica_append_receive(struct replica *r, struct replica_peer *peer, struct message *m,
                            const struct message_entry *entries)
{
    if (m->term < r->core.term) {
        refuse(r, peer, m);
        return;
    }
    if (r->core.role == CORE_LEADER && r->core.term == m->term) {
        replica_print(r, 0, "node %llu says that it leads term %llu, which this node leads",
                      (unsigned long long)peer->id, (unsigned long long)m->term);
        return;
    }
    if (contradicts(r, &m->append, entries)) {
        replica_conflict_begin(r, peer, m->term);
        return;
    }
    entries += skip_compacted(r, m);
    const unsigned n = acceptable(r, peer, &m->append, entries, m->append.n_entries);
    if (r->dead) {
        return;
    }
    r->log.sender.id = peer->id;
    r->log.sender.term = m->term;
    r->log.sender.commit = m->append.commit;
    replica_append_entries(r, peer, m, entries, n);
    if (r->dead || !replica_follows(r, peer->id, m->term)) {
        return;
    }
    replica_election_leader_contact(r);
    replica_removed_disproved(r);
    replica_exposure_receive(r, m->append.exposed);
    replica_leases_receive_append(r, &m->append);
    replica_schedule_receive_permit(r, m->append.permit);
    if (m->append.send_time != 0) {
        replica_heartbeat_ack_send(r, peer, m->append.send_time, true, m->append.wants_delays);
    }
}

void replica_append_nothing(struct replica *r, uint64_t term)
{
    const struct message m = {.term = term > r->core.term ? term : r->core.term};

    replica_core_append_from_self(r, &m, NULL);
}

bool replica_append_fetched(struct replica *r, struct log_position prev, const struct message_entry *entries,
                            unsigned n)
{
    const struct replica_peer self = {.id = r->config.id};
    /* Replacing entries needs a higher term: the present leader may count on them, and would never resend them. */
    const uint64_t least = r->core.term + (prev.index < wal_last(r->log.wal));
    const struct message m = {.term = entries[0].term > least ? entries[0].term : least,
                              .append = {.prev_index = prev.index,
                                         .prev_term = prev.term,
                                         .n_entries = acceptable(r, &self, NULL, entries, n)}};

    if (r->dead || m.append.n_entries == 0 || contradicts(r, &m.append, entries)) {
        return false;
    }
    replica_core_append_from_self(r, &m, entries);
    return !r->dead;
}

void replica_append_result_receive(struct replica *r, struct replica_peer *peer, const struct message *m)
{
    const struct message_append_result *result = &m->append_result;
    struct raft_message message = {
        .type = RAFT_APPEND_ENTRIES_RESULT, .server_id = peer->id, .server_address = peer->address};
    uint64_t match;

    if (r->core.role != CORE_LEADER && m->term <= r->core.term) {
        return;
    }
    const bool leads = r->core.role == CORE_LEADER && m->term == r->core.term;
    const bool is_below = leads && replica_core_match(r, peer->id, &match) && result->last_index < match;
    if (is_below && result->rejected > 0) {
        /* Usually the peer has confirmed more since it sent this rejection. libraft would step its progress back below
         * the match index, and never recover. */
        if (!replica_replicate_has_confirmed(peer)) {
            replica_loss_noticed(r, peer, result->last_index, match);
        }
        return;
    }
    if (leads && !is_below && result->rejected == 0 && result->last_index > 0) {
        replica_replicate_confirms(peer);
    }
    if (result->rejected > 0) {
        replica_replicate_rejected(peer);
    }
    message.append_entries_result = (struct raft_append_entries_result){.version = 1,
                                                                        .term = m->term,
                                                                        .rejected = result->rejected,
                                                                        .last_log_index = result->last_index,
                                                                        .features = result->features,
                                                                        .capacity = result->capacity};
    if (PLANT(PLANT_LEARNER_COUNTS)) {
        replica_core_count_learners(r, true);
    }
    core_receive(r, &message);
    if (PLANT(PLANT_LEARNER_COUNTS)) {
        replica_core_count_learners(r, false);
    }
    if (!r->dead && replica_leads(r) && result->rejected == 0) {
        replica_replicate_confirmed(r, peer);
    }
}
