/* What the command line and the file of lockstep-sync say. Constant once read. Texts are NULL if they were not given.
 */
#ifndef LOCKSTEP_SYNC_SETTINGS_H
#define LOCKSTEP_SYNC_SETTINGS_H

#include "cmd/lockstep/options.h"

#define SYNC_MAPS_MAX 64u
#define SYNC_KAFKA_OPTIONS_MAX 64u
#define SYNC_STATE_BYTES_MAX 256u

enum sync_direction { FROM_POSTGRES, FROM_KAFKA, TO_KAFKA, TO_POSTGRES };

/* --as: what a changed row does to its key. */
enum sync_form { FORM_INVALIDATE, FORM_HASH, FORM_JSON };

/* `--table NAME=TEMPLATE` or `--topic NAME=TEMPLATE`. Towards PostgreSQL and Kafka there is one, without a template. */
struct sync_map {
    const char *name;
    const char *key; /* such as "user:{id}" */
};

struct sync_settings {
    enum sync_direction direction;
    const char *name;     /* --name, in [a-z0-9_]; also names the slot, publication, lease and position */
    struct seeds seeds;   /* --addr */
    const char *state;    /* --state: begins the names of the lease and the position; default "lockstep-sync:{NAME}:" */
    const char *postgres; /* --postgres: a connection string or URI of libpq */
    const char *kafka;    /* --kafka: bootstrap servers */
    const char *kafka_options[SYNC_KAFKA_OPTIONS_MAX]; /* --kafka-option NAME=VALUE, of librdkafka */
    unsigned n_kafka_options;
    struct sync_map maps[SYNC_MAPS_MAX];
    unsigned n_maps;
    enum sync_form form;
    uint32_t ttl_s;         /* --ttl of written keys; 0: none */
    const char *prefix;     /* --prefix: the keys that are sent */
    const char *region;     /* --region: the region of a merge prefix, or NULL */
    const char *ledger;     /* --ledger: the key whose journal is sent */
    const char *skip;       /* --skip TOPIC:PARTITION:OFFSET: a record that can't be used */
    uint32_t lease_ms;      /* --lease-ms */
    uint32_t timeout_ms;    /* --timeout-ms: the limit for one call to any system */
    uint32_t max_lag_ms;    /* --max-lag-ms */
    uint64_t print_from;    /* --print-from; 0: not given */
    bool is_once;           /* --once: end when nothing is left to read */
    bool resets;            /* --reset: ignore the stored position, and begin anew */
    bool checks;            /* --check */
    struct address metrics; /* --metrics; port 0: none */
};

/* Reads the command line and its --config, once in a process. Passwords and the files for TLS go into the environment.
 * Borrows `argv` for good. Returns OPTIONS_OK, or the exit code if help or a message was printed. */
int settings_read(struct sync_settings *settings, int argc, char **argv);
/* Returns the direction's name, such as "from-postgres". */
const char *settings_direction(enum sync_direction direction);
/* Returns the form's name, such as "hash". */
const char *settings_form(enum sync_form form);

#endif
