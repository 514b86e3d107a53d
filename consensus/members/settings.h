/* The settings of the newest configuration in the log, and of the one before it. A leader may replace the newest one,
 * as long as it is not committed. Then those before it hold again. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_SETTINGS_H
#define LOCKSTEP_CONSENSUS_MEMBERS_SETTINGS_H

#include "consensus/members/configuration.h"
#include "consensus/replica.h"

struct replica_settings {
    /* private */
    struct {
        uint64_t index; /* 0 if there is no such configuration */
        struct configuration_settings settings;
    } known[2]; /* the newest first */
};

/* Call when a configuration with these settings is appended to the log. */
void replica_settings_appended(struct replica *r, uint64_t index, const struct configuration_settings *settings);
/* Call when the log is truncated from `index` on. */
void replica_settings_truncate(struct replica *r, uint64_t index);
/* Returns the settings of the newest configuration in the log, which are all zero if there is none. */
const struct configuration_settings *replica_settings_newest(const struct replica *r);
/* Returns the log index of the newest configuration, or 0 if there is none. */
uint64_t replica_settings_index(const struct replica *r);
/* The settings of the newest committed configuration. */
const struct configuration_settings *replica_settings_committed(const struct replica *r);

#endif
