/* The part of `lockstep check` that compares the merge groups of all regions with each other. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_CHECK_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_REGIONS_MERGE_CHECK_H

#include "cmd/lockstep/cluster/view/view.h"
#include "store/merge.h"

/* A reply to LOCKSTEP VECTOR. */
struct merge_vector {
    uint64_t origin, last_write, contexts, keys, checksum;
    uint64_t origins[STORE_MERGE_ORIGINS_MAX], stamps[STORE_MERGE_ORIGINS_MAX];
    unsigned n;
};

struct merge_check {
    struct merge_check_group {
        char name[NODE_GROUP_NAME_MAX];
        struct merge_vector summed; /* the group's vector when its sums were taken */
        struct merge_vector after;  /* its vector after the sums of all groups were taken */
    } groups[NODE_GROUPS_MAX];
    unsigned n;                           /* 0: the cluster has no merge groups */
    char why[CONNECTION_ERROR_MAX + 100]; /* why the groups could not be compared; "": they were */
};

/* True if the version vectors imply that all groups must have equal sums. Otherwise sets `why`. Pure. */
bool merge_check_is_comparable(struct merge_check *check);
/* Tries for `wait_ms` to find a moment at which the regions have converged. `view` gives the groups and the nodes. */
void merge_check_run(struct merge_check *check, const struct cluster_view *view, unsigned timeout_ms, uint64_t wait_ms);
/* Returns EXIT_OK if the groups are equal, EXIT_FAILED if they differ, and EXIT_PARTLY if they were not compared. */
int merge_check_code(const struct merge_check *check);
void merge_check_print(const struct merge_check *check);
json_t *merge_check_json(const struct merge_check *check);

#endif
