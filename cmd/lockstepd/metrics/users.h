/* The metrics of each ACL user, for INFO, /metrics and the console: what its clients use of this node
 * (observe/user_usage.h), and what its writes got while this node led (executor_usage). Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_USERS_H
#define LOCKSTEP_LOCKSTEPD_METRICS_USERS_H

#include "cmd/lockstepd/metrics/table.h"
#include "store/settings.h"

#define USERS_SHOWN_MAX 64u

/* A user's name, safe in INFO, labels and JSON: each byte other than letters, digits and -_.@ is written as %XX. */
struct user_label {
    char text[3 * STORE_USER_NAME_MAX + 1];
};
struct user_label user_label_of(const char *name);

struct user_metrics {
    const char *name; /* borrowed until the next loop event */
    uint64_t id;
    uint64_t connections, rejected_connections, requests, cpu_us, throttled_us;
    uint64_t work_us, waited_us; /* as a leader */
};

/* The users that have used most of this node, the heaviest first. */
struct users_sample {
    struct user_metrics at[USERS_SHOWN_MAX];
    unsigned n;
    unsigned n_left_out; /* further users that have used it */
};
/* Out of memory, the sample is empty. */
void users_sample_take(struct users_sample *sample, struct sessions *owner);

/* The section Userstats of INFO. */
metric_writer users_write_info;

/* The *code* of a user that keeps others waiting for this node as a leader: its id, shortened to what a number of JSON
 * holds exactly. 0: there is none. */
uint64_t users_find_delaying(const struct sessions *owner);
/* Borrowed until the next loop event. NULL: no user has this code. */
const char *users_name_of_code(const struct sessions *owner, uint64_t code);

#endif
