/* A twin is a cluster that empty nodes have bootstrapped by themselves, from the configuration of a cluster that still
 * exists. When a node of the twin meets the older cluster, it stops and keeps its files. The file `twin` in the folder
 * of its first group keeps it from serving again. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_BOOTSTRAP_TWIN_H
#define LOCKSTEP_LOCKSTEPD_NODE_BOOTSTRAP_TWIN_H

#include "consensus/members/history_id.h"

/* What this node has learnt of another one, from its hello or its refusal. */
struct twin_witness {
    uint64_t id;
    uint64_t history;
    /* The witness's group began with the same name, ids and addresses as this node's group. */
    bool has_same_initial_members;
    bool claims_this_node; /* the witness knows a disk at this node's address, or this node's id as removed */
    bool was_met;          /* this node knows a disk under the witness's id, so that the claims may be mutual */
};

/* True if the witness shows that this node's group, whose history is `own`, is a twin of the witness's group. Pure. */
bool twin_is_detected(const struct history_id *own, const struct twin_witness *witness);

/* These write and check the file `twin`, and block. `dir` is the folder of the first group. `text` gets
 * CONFIG_ERROR_MAX bytes that say what to do. */
void twin_mark(const char *dir, const struct twin_witness *witness, char *text);
bool twin_is_marked(const char *dir, char *text);

#endif
