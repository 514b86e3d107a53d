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
    uint64_t work_us, waited_us; /* these count only while this node leads */
};

/* The users that have used most of this node, the heaviest first. */
struct users_sample {
    struct user_metrics at[USERS_SHOWN_MAX];
    unsigned n;
    unsigned n_left_out; /* further users that have used this node */
};
/* Takes a sample. If memory runs out, the sample is empty. */
void users_sample_take(struct users_sample *sample, struct sessions *owner);

/* Writes the section Userstats of INFO. */
metric_writer users_write_info;

/* Returns the *code* of a user that delays other users at this leader, or 0 if there is none. The code is the user's
 * id, shortened to what a JSON number holds exactly. */
uint64_t users_find_delaying(const struct sessions *owner);
/* Returns the name of the user with this code, or NULL if there is none. It is borrowed until the next loop event. */
const char *users_name_of_code(const struct sessions *owner, uint64_t code);

#endif
