/* Damages the files of a node at random, whether it runs or not: flipped bits, zeroed blocks, blocks that come back
 * from an earlier write, misdirected writes, and files that are cut or deleted.
 *
 * It leaves out what docs/CONSISTENCY.md assumes not to happen: that both copies of term and vote are lost, and that a
 * disk drops writes of the last moments before a crash. */
#ifndef LOCKSTEP_TESTS_SIM_SIM_DAMAGE_H
#define LOCKSTEP_TESTS_SIM_SIM_DAMAGE_H

#include "tests/sim/sim_cluster.h"

/* False: it has found nothing to damage. */
bool sim_damage_node(struct sim_node *node, struct sim_random *random);

/* Where the log of a node has `n` times `byte` in a row. False: nowhere. */
struct sim_place {
    struct sim_file *file;
    uint64_t offset; /* of the middle of that run */
};
bool sim_damage_find(struct sim_node *node, uint8_t byte, size_t n, struct sim_place *place);
/* The bytes from `offset` on are zeros, up to `len` of them. */
void sim_damage_zero(struct sim_node *node, struct sim_file *file, uint64_t offset, uint64_t len);
void sim_damage_flip(struct sim_node *node, const struct sim_place *place);
/* Delete all files whose names begin so. */
void sim_damage_delete(struct sim_node *node, const char *prefix);

/* All nodes are up, have been for a while, and have no leader. A violation unless that is right: by the files on all
 * disks, no majority can be sure to have everything. And unless the damaged nodes say so. (sim_damage_check.c) */
void sim_damage_check_outage(struct sim_cluster *cluster);

#endif
