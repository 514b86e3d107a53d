#include "consensus/election/votes.h"

#include <assert.h>
#include <string.h>

#include "consensus/replica/internal.h"
#include "consensus/replica/open.h"

/* Initialise the persistent state for an empty directory. */
static void begin_state(struct replica *r)
{
    struct slots_state *state = &r->votes.state;

    *state = (struct slots_state){.id = r->config.id, .copy = 1, .term = r->config.join ? 0 : 1};
    memcpy(state->cluster, r->config.cluster, sizeof state->cluster);
    do {
        state->incarnation = r->env->ops->random(r->env);
    } while (state->incarnation == 0);
    r->votes.is_new = true;
}

enum replica_status replica_votes_open(struct replica *r, const char **error)
{
    const struct slots_state *state = &r->votes.state;
    const enum slots_status status = slots_open(r->env, &r->votes.slots, &r->votes.state, error);

    if (status == SLOTS_EMPTY) {
        begin_state(r);
        return REPLICA_OK;
    }
    if (status == SLOTS_NO_MEMORY) {
        return replica_open_no_memory(error);
    }
    if (status != SLOTS_OK) {
        return status == SLOTS_IO ? REPLICA_IO : status == SLOTS_VERSION ? REPLICA_CONFIG : REPLICA_CORRUPT;
    }
    if (state->id != r->config.id) {
        return replica_open_fail(
            error, REPLICA_FOREIGN,
            "the data directory belongs to node %llu, not to node %llu: give each node its own directory, or "
            "start it with --id %llu",
            (unsigned long long)state->id, (unsigned long long)r->config.id, (unsigned long long)state->id);
    }
    if (memcmp(state->cluster, r->config.cluster, sizeof state->cluster) != 0) {
        return replica_open_fail(
            error, REPLICA_FOREIGN,
            "the data directory belongs to another cluster: check the directory, the cluster name and the "
            "list of members");
    }
    return REPLICA_OK;
}

enum replica_status replica_votes_create(struct replica *r, const char **error)
{
    if (r->votes.is_new && slots_create(r->env, &r->votes.state, &r->votes.slots) != SLOTS_OK) {
        return replica_open_fail(error, REPLICA_IO, "can't create the file for term and vote in the data directory");
    }
    return REPLICA_OK;
}

bool replica_votes_are_new(const struct replica *r)
{
    return r->votes.is_new;
}

void replica_votes_close(struct replica *r)
{
    slots_close(r->votes.slots);
    r->votes.slots = NULL;
}

static bool check_write(struct replica *r, enum slots_status status)
{
    if (status != SLOTS_OK) {
        replica_fail_stop(r, ENV_CAUSE_MACHINE, "writing term and vote failed",
                          "check the disk, then start this node again");
    }
    return status == SLOTS_OK;
}

static void saved_cb(void *ctx, enum slots_status status)
{
    struct replica *r = ctx;
    struct replica_votes *v = &r->votes;

    if (r->dead || !check_write(r, status)) {
        return;
    }
    if (v->is_dirty) {
        v->is_dirty = false;
        slots_write_start(v->slots, &v->state, saved_cb, r);
        return;
    }
    v->is_saving = false;
    if (!v->is_awaited) {
        return;
    }
    v->is_awaited = false;
    replica_send_release(r);
    replica_election_vote_saved(r);
    wal_hold(r->log.wal, false);
    replica_advance(r);
}

static void start_saving(struct replica *r)
{
    struct replica_votes *v = &r->votes;

    v->is_dirty = v->is_saving;
    if (!v->is_saving) {
        v->is_saving = true;
        slots_write_start(v->slots, &v->state, saved_cb, r);
    }
}

void replica_votes_save_aside(struct replica *r)
{
    assert(r->started);
    start_saving(r);
}

bool replica_votes_save(struct replica *r)
{
    struct replica_votes *v = &r->votes;

    if (!r->started) {
        return check_write(r, slots_write(v->slots, &v->state));
    }
    if (!v->is_awaited) {
        v->is_awaited = true;
        wal_hold(r->log.wal, true);
    }
    start_saving(r);
    return !r->dead;
}

bool replica_votes_are_saving(const struct replica *r)
{
    return r->votes.is_awaited;
}

bool replica_votes_file_changes(const struct replica *r)
{
    return r->votes.is_saving;
}

bool replica_votes_write(struct replica *r, uint64_t term, uint64_t vote)
{
    if (vote != 0) {
        replica_election_voted(r);
    }
    r->votes.state.term = term;
    r->votes.state.vote = PLANT(PLANT_VOTE_TWICE) ? 0 : vote;
    return replica_votes_save(r);
}

bool replica_votes_start(struct replica *r, bool has_entries, bool sole_voter)
{
    struct slots_state *state = &r->votes.state;

    /* A node with a vote floor raises its term, so that the leader steps down. That leader would never resend entries
     * that the node has acknowledged, and only an entry of a later term ends a floor whose index is unknown. */
    if (sole_voter || replica_is_repairing(r)) {
        state->term++;
        state->vote = sole_voter ? r->config.id : 0;
    }
    state->starts += has_entries; /* a joining node has not run before it holds an entry */
    state->log = replica_log_end(r);
    state->is_checked = r->log.checkpoints != NULL;
    state->is_closed = false;
    state->promise_ms = r->timeouts.promise_ms;
    return replica_votes_save(r);
}

bool replica_votes_joined(struct replica *r)
{
    if (r->votes.state.starts > 0) {
        return true;
    }
    r->votes.state.starts = 1;
    return replica_votes_save(r);
}

void replica_votes_lead_ends(struct replica *r)
{
    r->votes.state.led = log_position_max(r->votes.state.led, r->leadership.last_made);
}

void replica_votes_stop(struct replica *r)
{
    replica_votes_lead_ends(r);
    r->votes.state.log = replica_log_end(r);
    r->votes.state.is_closed = true;
    if (r->votes.is_saving || replica_log_hangs(r) || slots_write(r->votes.slots, &r->votes.state) != SLOTS_OK) {
        replica_print(r, 1, "the end of the log can't be recorded: the next start takes this stop for a crash");
    }
}

uint64_t replica_votes_seq(const struct replica *r)
{
    return slots_seq(r->votes.slots);
}

bool replica_votes_match(const struct replica *r, const uint8_t *bytes)
{
    return slots_match(r->votes.slots, bytes);
}

/* Writes the state to a new file. If that fails, for example for lack of space, the state is saved in the old file's
 * slots. */
void replica_votes_renew(struct replica *r)
{
    r->votes.needs_renewal = r->votes.is_saving || slots_renew(r->votes.slots, &r->votes.state) != SLOTS_OK;
    if (r->votes.needs_renewal) {
        (void)replica_votes_save(r);
    }
}

bool replica_votes_finish_renewal(struct replica *r)
{
    if (r->votes.needs_renewal && !r->votes.is_saving) {
        replica_votes_renew(r);
    }
    return !r->votes.needs_renewal;
}
