/* Applications: clients that use sessions as programs do, with pipelines, transactions, scripts, blocking commands,
 * subscriptions, client-side caches and users. They run beside the clients of the history, on keys of their own, and
 * each checks what it was promised. Each file of this folder has one; a new one is listed in apps.c.
 *
 * Owns the applications and their clients. Borrows the clusters. */
#ifndef LOCKSTEP_TESTS_SIM_APPS_APPS_H
#define LOCKSTEP_TESTS_SIM_APPS_APPS_H

#include "tests/sim/sim_cluster.h"

#define APPS_MAX 12u

struct app_client;

struct apps {
    /* public, read only */
    struct sim_cluster *clusters; /* one for each group */
    unsigned n_groups;
    struct sim_world *world;
    bool stopped;
    uint64_t replies; /* that clients have received */
    /* for applications */
    struct sim_random random;
    uint64_t verified; /* SIM_TALLY_VERIFIED */
    /* private */
    struct app_client *clients;
    void *states[APPS_MAX]; /* NULL: that application does not run */
};

struct app {
    const char *name, *doc;
    uint32_t share_ppm; /* of the runs with random faults */
    /* Gives the state for the other functions, which is freed with free() after `fini`. */
    void *(*start)(struct apps *apps);
    void (*stop)(void *state);  /* optional: the faults end */
    void (*check)(void *state); /* optional: all requests have their replies, and all members are equal */
    void (*fini)(void *state);  /* optional */
};

/* By number, from 0; NULL after the last one. */
const struct app *app_at(unsigned i);
const struct app *app_find(const char *name);

/* Start the application `only`, or with NULL some that are drawn from the seed. `apps` stays where it is in memory. */
void apps_start(struct apps *apps, struct sim_cluster *clusters, unsigned n_groups, const char *only);
/* Clients send nothing new. */
void apps_stop(struct apps *apps);
/* The cluster is healed: wait for the last replies, and check. */
void apps_check(struct apps *apps);
/* Before the clusters end. Nothing happens if `apps` is all zero. */
void apps_fini(struct apps *apps);

/* For applications. What the keys of a group begin with. */
const char *apps_prefix(unsigned group);
/* What a store replies to a line that reads, with one space between its words. */
void apps_read(struct store *store, const char *line, struct sim_reply *reply);
/* Gives zeroed memory. */
void *apps_alloc(size_t bytes);
/* Gives `items` with room for one more behind the first `n`. */
void *apps_grow(void *items, size_t n, size_t item_bytes);

#endif
