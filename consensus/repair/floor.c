#include "consensus/repair/floor.h"

#include "consensus/replica/internal.h"

bool replica_is_repairing(const struct replica *r)
{
    return r->votes.state.floor.term != 0;
}

unsigned replica_repair_servers(const struct replica *r, const struct replica_server **servers)
{
    *servers = r->floor.servers;
    return r->floor.n_servers;
}

bool replica_floor_permits_vote(const struct replica *r, struct log_position candidate)
{
    return log_position_reaches(candidate, r->votes.state.floor) || PLANT(PLANT_VOTE_FLOOR_IGNORED);
}

static bool is_needed_cb(void *ctx, struct log_position entry)
{
    const struct replica *r = ctx;
    const struct wal *wal = r->log.wal;

    return entry.index > r->snapshots.newest.index &&
           (wal == NULL || entry.index > wal_durable(wal) || wal_term_of(wal, entry.index) != entry.term);
}

bool replica_floor_release(struct replica *r)
{
    return r->floor.salvage != NULL && wal_salvage_release(r->floor.salvage, is_needed_cb, r);
}

void replica_floor_bound(struct replica *r, struct log_position led)
{
    struct log_position *floor = &r->votes.state.floor;

    if (floor->term == led.term && floor->index == UINT64_MAX) {
        floor->index = led.index;
        if (replica_votes_save(r)) {
            replica_floor_advance(r);
        }
    }
}

void replica_floor_advance(struct replica *r)
{
    struct slots_state *state = &r->votes.state;

    if (!replica_is_repairing(r)) {
        return;
    }
    const struct log_position durable = wal_end(r->log.wal).last;
    if (!log_position_reaches(durable, state->floor) &&
        !(PLANT(PLANT_VOTE_FLOOR_ENDS_EARLY) && durable.term == state->floor.term)) {
        return;
    }
    state->floor = (struct log_position){0};
    state->log = replica_log_end(r); /* recorded at once, since nothing else protects these entries now */
    if (!replica_votes_save(r)) {
        return;
    }
    replica_print(r, 1,
                  "REPAIRED: the log reaches entry %llu of term %llu, and this node takes part in elections again",
                  (unsigned long long)durable.index, (unsigned long long)durable.term);
    replica_floor_fini(r);
    if (wal_salvage_remove(r->env) != WAL_OK) {
        replica_print(r, 1, "the files damaged-* are not needed any more, but can't be removed");
    }
    replica_timeouts_refresh(r);
}

void replica_floor_fini(struct replica *r)
{
    wal_salvage_close(r->floor.salvage);
    r->floor.salvage = NULL;
    r->floor.n_servers = 0;
}
