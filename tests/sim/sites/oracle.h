/* Knows what a few keys must hold, without any knowledge of cells.
 *
 * Each increment of a counter adds another power of two. So a value says exactly which increments a site has, and a
 * removal takes exactly the bits that its site reads. One set member is added and removed again and again; there the
 * vector says which additions a removal has seen. The oracle also keeps the books of one bounded counter. */
#ifndef LOCKSTEP_TESTS_SIM_SITES_ORACLE_H
#define LOCKSTEP_TESTS_SIM_SITES_ORACLE_H

#include "tests/sim/sites/sites.h"

#define ORACLE_TARGETS 5u
#define ORACLE_BITS 44u
#define ORACLE_ORIGINS_MAX 16u

/* One increment or addition. */
struct oracle_write {
    unsigned origin; /* its place in `origins` */
    uint64_t timestamp;
    uint64_t removed[ORACLE_ORIGINS_MAX]; /* the stamp with which each origin has removed it; 0: none */
};

struct oracle_origin {
    uint32_t origin;
    uint64_t shown[ORACLE_TARGETS], gone[ORACLE_TARGETS]; /* bits that it has ever shown, and no longer shows */
    int64_t units, units_max;                             /* added minus sold, now and at most */
};

struct oracle {
    struct sites *sites;
    struct oracle_write writes[ORACLE_TARGETS][ORACLE_BITS];
    unsigned n_writes[ORACLE_TARGETS];
    struct oracle_origin origins[ORACLE_ORIGINS_MAX];
    unsigned n_origins;
    bool has_destroyed_units;
};

/* A random write to one of its keys. */
void oracle_write(struct oracle *oracle, struct site *site, struct sim_random *random);
/* The same to the bounded counter. */
void oracle_trade(struct oracle *oracle, struct site *site, struct sim_random *random);
/* FLUSHALL, unless the oracle couldn't tell what it removes. */
void oracle_flush(struct oracle *oracle, struct site *site);
/* At any time. */
void oracle_check(struct oracle *oracle, struct site *site);
/* After sites_settle, when all lost origins have heirs. */
void oracle_check_end(struct oracle *oracle);

#endif
