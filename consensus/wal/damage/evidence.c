#include "consensus/wal/damage/evidence.h"

#include "consensus/plant.h"
#include "consensus/wal/damage/checkpoint.h"

static const struct log_position no_floor;

enum wal_status wal_evidence_collect(struct env *env, const struct slots_state *state,
                                     struct log_position damaged_snapshot, struct wal_config *config,
                                     unsigned *checkpoints)
{
    /* The log must reach a damaged snapshot's end: a received snapshot is acknowledged before the log records it. */
    const struct log_position least =
        log_position_max((struct log_position){.index = state->starts > 0}, damaged_snapshot);

    config->durable = state->log;
    config->is_checked = state->is_checked;
    config->reaches = log_position_reaches(state->floor, least) ? no_floor : least;
    config->restored = state->starts == 0 || state->floor.term != 0;
    *checkpoints = CHECKPOINT_FILES;
    if (!state->is_checked || PLANT(PLANT_NO_CHECKPOINTS)) {
        return WAL_OK;
    }
    return wal_status_of(checkpoints_read(env, state->incarnation, &config->durable, checkpoints));
}

struct log_position wal_evidence_floor(const struct slots_state *state, const struct wal_config *config,
                                       const struct wal_last_entry *last_entry)
{
    struct log_position floor = log_position_max(state->floor, config->reaches);

    if (state->starts == 0) {
        return floor; /* a node that never ran has acknowledged nothing */
    }
    floor = log_position_max(floor, last_entry->is_complete ? last_entry->last : no_floor);
    floor = log_position_max(floor, state->is_closed ? state->log.last : no_floor);
    if ((!last_entry->is_complete && !state->is_closed) || floor.term == 0) {
        floor = (struct log_position){state->term, UINT64_MAX};
    }
    return floor;
}
