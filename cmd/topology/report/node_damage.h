/* Damaged files of a node, and their repair: part of the reply of LOCKSTEP STATUS. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_NODE_DAMAGE_H
#define LOCKSTEP_TOPOLOGY_REPORT_NODE_DAMAGE_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "consensus/repair/damage.h"

/* Versions before 0.6.0 don't report damage, which leaves all fields zero. */
struct node_damage {
    bool is_known;
    enum replica_repair_state repair; /* the most serious state among the node's groups */
    uint64_t files, recent_repairs;
    char last[256];
    bool is_scrubbed;     /* each group has completed a scrub pass */
    uint64_t scrub_age_s; /* age of the oldest of those passes */
};

const char *node_repair_name(enum replica_repair_state repair);
/* Reads the member "repair" of `object`, which may be NULL. */
enum replica_repair_state node_repair_read(const json_t *object);
struct node_damage node_damage_read(const json_t *root);
/* Gives a JSON object, or JSON null if the node does not report damage. Free it with json_decref. */
json_t *node_damage_json(const struct node_damage *damage);

static inline bool node_repair_has_vote_floor(enum replica_repair_state repair)
{
    return repair >= REPAIR_FETCHING;
}

#endif
