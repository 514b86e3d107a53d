#include "tests/sim/sim_taps.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cmd/lockstepd/executor/writes/batch.h"
#include "consensus/replica/internal.h"
#include "tests/sim/groups/envs.h"
#include "tests/sim/sim_clocks.h"

enum replica_status real_propose(struct replica *replica, void *data, size_t len,
                                 struct proposal *proposal) __asm__("__real_replica_propose");
enum replica_status tap_propose(struct replica *replica, void *data, size_t len,
                                struct proposal *proposal) __asm__("__wrap_replica_propose");
enum replica_status real_read_start(struct replica *replica,
                                    struct replica_read *read) __asm__("__real_replica_read_start");
enum replica_status tap_read_start(struct replica *replica,
                                   struct replica_read *read) __asm__("__wrap_replica_read_start");
bool real_read_local(struct replica *replica, uint64_t *received) __asm__("__real_replica_read_local");
bool tap_read_local(struct replica *replica, uint64_t *received) __asm__("__wrap_replica_read_local");
void real_time_receive(struct replica *replica, const struct message_time *time) __asm__("__real_replica_time_receive");
void tap_time_receive(struct replica *replica, const struct message_time *time) __asm__("__wrap_replica_time_receive");

/* A proposal or a read of the executor, and the one that the replica has in its place. */
struct sim_tapped {
    struct proposal proposal, *own_proposal;
    struct replica_read read, *own_read;
    struct sim_node *node;
    uint64_t floor; /* the highest index that was acknowledged when the call was made */
};

static struct sim_tapped *tapped_new(const struct replica *replica)
{
    struct sim_node *node = envs_node(replica->env);
    struct sim_tapped *tapped = malloc(sizeof *tapped);

    assert(tapped != NULL);
    *tapped = (struct sim_tapped){.node = node, .floor = node->check->acknowledged};
    node->n_calls++;
    return tapped;
}

static void tapped_free(struct sim_tapped *tapped)
{
    tapped->node->n_calls--;
    free(tapped);
}

/* --- Writes ------------------------------------------------------------------------------------------------------- */

static void unknown_cb(struct proposal *proposal)
{
    struct sim_tapped *tapped = proposal->data;
    struct proposal *own = tapped->own_proposal;

    tapped_free(tapped);
    own->unknown(own);
}

enum replica_status tap_propose(struct replica *replica, void *data, size_t len, struct proposal *proposal)
{
    struct sim_tapped *tapped = tapped_new(replica);
    struct sim_node *node = tapped->node;
    const struct exec_batch *batch = proposal->data; /* NULL: a part of the effects of scripts */
    const uint64_t time_ms = store_entry_time_ms(data, len), clock_ms = replica->time.clock.lower.time_us / 1000;

    tapped->own_proposal = proposal;
    tapped->proposal = (struct proposal){.data = tapped, .unknown = unknown_cb};
    const enum replica_status status = real_propose(replica, data, len, &tapped->proposal);
    if (status != REPLICA_OK) {
        tapped_free(tapped);
        return status;
    }
    const bool has_effects = batch == NULL || batch->effects != NULL; /* these have the time at which they began */
    if (has_effects ? time_ms > clock_ms : time_ms != clock_ms) {
        sim_world_violation(node->check->world, "cluster time", "node %u proposes at %" PRIu64 " an entry of %" PRIu64,
                            node->position + 1, clock_ms, time_ms);
    }
    if (node->stamped_term != replica_term(replica)) {
        node->stamped_term = replica_term(replica);
        sim_check_first_stamp(node->check, clock_ms, node->echo_us);
    }
    sim_check_stamp(node->check, node->position, clock_ms, !node->saw_time);
    node->saw_time = true;
    return status;
}

void tap_time_receive(struct replica *replica, const struct message_time *time)
{
    struct sim_node *node = envs_node(replica->env);
    const uint64_t now_us = replica_now_us(replica), leader = replica_leader(replica);
    const struct sim_node *all = node - node->position;

    node->echo_us = time->instant <= now_us ? now_us - time->instant : node->echo_us;
    if (node->check->wild_clock != 0 && replica_leader(replica) == node->check->wild_clock) {
        sim_check_stamp(node->check, node->check->wild_clock - 1, time->ms, false); /* it spreads like a stamp */
    } else if (leader != 0 && leader <= node->net->config.n_nodes && !all[leader - 1].saw_time) {
        sim_check_fresh_echo(node->check, time->ms);
    }
    real_time_receive(replica, time);
}

struct proposal *sim_taps_applies(struct proposal *proposal, uint64_t index)
{
    struct sim_tapped *tapped = proposal->data;
    struct proposal *own = tapped->own_proposal;
    const struct sim_node *node = tapped->node;

    sim_check_reply(node->check, node->position, index, tapped->floor, false, "an entry that it has proposed");
    if (!node->env.dead) { /* a dead process sends no reply */
        sim_check_shown(node->check, index);
    }
    tapped_free(tapped);
    return own;
}

/* --- Reads -------------------------------------------------------------------------------------------------------- */

/* The replica allows a read that takes everything up to `index` into account. */
static void check_read(struct sim_node *node, uint64_t index, uint64_t floor)
{
    if (node->env.dead || node->replica == NULL || node->checks_read) {
        return;
    }
    if (index >= floor) {
        sim_check_shown(node->check, replica_applied(node->replica));
        return;
    }
    node->checks_read = true; /* the excuse asks the replica about its lease, which leads here again */
    const uint64_t late_us = node->clocks != NULL ? sim_clocks_excuse(node->clocks, node) : SIM_NEVER;
    node->checks_read = false;
    if (late_us != SIM_NEVER) {
        sim_clocks_note_stale(node->clocks, node->position, late_us);
        return;
    }
    sim_check_reply(node->check, node->position, index, floor, true, "a read that the replica allows");
}

static void read_cb(struct replica_read *read, enum replica_status status)
{
    struct sim_tapped *tapped = read->data;
    struct replica_read *own = tapped->own_read;

    if (status == REPLICA_OK) {
        check_read(tapped->node, replica_applied(tapped->node->replica), tapped->floor);
    }
    tapped_free(tapped);
    own->cb(own, status);
}

enum replica_status tap_read_start(struct replica *replica, struct replica_read *read)
{
    struct sim_tapped *tapped = tapped_new(replica);

    tapped->own_read = read;
    tapped->read = (struct replica_read){.data = tapped, .cb = read_cb};
    const enum replica_status status = real_read_start(replica, &tapped->read);
    if (status != REPLICA_OK) {
        tapped_free(tapped);
    }
    return status;
}

bool tap_read_local(struct replica *replica, uint64_t *received)
{
    struct sim_node *node = envs_node(replica->env);
    const bool allowed = real_read_local(replica, received);

    if (allowed) {
        check_read(node, *received, node->check->acknowledged);
    }
    return allowed;
}
