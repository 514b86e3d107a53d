/* Finds out where all logs of a cluster ended at one instant, without trusting clocks (docs/internals/BACKUPS.md). */
#ifndef LOCKSTEP_LOCKSTEP_AUTOBACKUP_INSTANT_H
#define LOCKSTEP_LOCKSTEP_AUTOBACKUP_INSTANT_H

#include "cmd/lockstep/autobackup/survey.h"

struct instant {
    bool has_digests;                  /* asks for them; cleared if a leader has another formula */
    uint64_t time_ms;                  /* of this host, just after the instant */
    uint64_t indexes[SURVEY_LOGS_MAX]; /* of the survey's logs; they are committed */
    uint64_t digests[SURVEY_LOGS_MAX]; /* of the datasets after these entries */
    uint64_t paused_ms;                /* how long writes have waited, also after a failure */
};

/* The survey is a whole one. False: survey->error says why, and it needs to be taken again. */
bool instant_take(struct instant *instant, struct survey *survey);

#endif
