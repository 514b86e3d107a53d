/* Judges an outage by the bytes on all disks, and by what each leader was seen to have before its first entry. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/repair/damage.h"
#include "consensus/snapshot/file/snapshot.h"
#include "consensus/wal/format.h"
#include "tests/sim/sim_damage.h"
#include "tests/sim/sim_file.h"

struct copies {
    struct log_position *entries; /* sorted */
    size_t n, capacity;
    uint64_t snapshot; /* the highest index that a node has loaded or taken */
};

static int position_compare(const void *a, const void *b)
{
    const struct log_position *x = a, *y = b;

    return log_position_reaches(*x, *y) - log_position_reaches(*y, *x);
}

/* A record counts in the file that it was written to. */
static void add_records(struct copies *copies, const struct sim_file *file)
{
    uint32_t generation, salt = 0;
    struct wal_record record;

    const bool is_aside = sscanf(file->name, "damaged-%8" SCNx32 "-%8" SCNx32, &salt, &generation) == 2;
    if (!is_aside && !wal_name_parse(file->name, &generation)) {
        return;
    }
    for (uint64_t at = 0; at + WAL_RECORD_BYTES <= file->size; at += 8) {
        if (!wal_record_maybe(file->data + at, generation, salt, !is_aside) ||
            !wal_record_decode(file->data + at, &record) || record.type >= WAL_RECORD_MARK ||
            at + wal_record_size(record.len) > file->size ||
            !wal_record_body_ok(&record, file->data + at + WAL_RECORD_BYTES)) {
            continue;
        }
        if (copies->n == copies->capacity) {
            copies->capacity = 2 * copies->capacity + 1024;
            struct log_position *entries = realloc(copies->entries, copies->capacity * sizeof *entries);
            if (entries == NULL) {
                abort();
            }
            copies->entries = entries;
        }
        copies->entries[copies->n++] = (struct log_position){record.term, record.index};
    }
}

/* Has each entry of the log that ends with `end` an intact copy? */
static bool is_whole(const struct sim_cluster *cluster, const struct copies *copies, struct log_position end)
{
    for (struct log_position at = end; at.index > copies->snapshot; at.index--) {
        if (copies->n == 0 || bsearch(&at, copies->entries, copies->n, sizeof at, position_compare) == NULL) {
            return false;
        }
        at.term = sim_check_term_before(&cluster->check, at.term, at.index);
    }
    return true;
}

/* Each node votes for a log that reaches its own, and its floor. */
static unsigned votes_for(struct sim_cluster *cluster, struct log_position end)
{
    unsigned votes = 0;

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        struct replica_damage_info damage;
        struct replica_info info;
        replica_damage_info(cluster->nodes[i].replica, &damage);
        replica_info(cluster->nodes[i].replica, &info);
        votes +=
            log_position_reaches(end, log_position_max(damage.floor, (struct log_position){info.last_term, info.last}));
    }
    return votes;
}

static void check_node(struct sim_cluster *cluster, const struct copies *copies, unsigned i)
{
    struct replica_damage_info damage;
    struct replica_info info;

    replica_damage_info(cluster->nodes[i].replica, &damage);
    replica_info(cluster->nodes[i].replica, &info);
    const struct log_position end = log_position_max(damage.floor, (struct log_position){info.last_term, info.last});
    if (end.index != UINT64_MAX && votes_for(cluster, end) > cluster->n_nodes / 2 && is_whole(cluster, copies, end)) {
        sim_world_violation(cluster->world, "repair",
                            "there is no leader, although each entry up to %" PRIu64 " of term %" PRIu64
                            " has an intact copy, and a majority would vote for that log",
                            end.index, end.term);
    }
    if (damage.floor.term != 0 &&
        ((damage.state != REPAIR_STUCK && info.n_servers > 0) || damage.missing_first != info.last + 1)) {
        sim_world_violation(cluster->world, "repair", "node %u does not say what is missing: its state is %d", i + 1,
                            (int)damage.state);
    }
}

void sim_damage_check_outage(struct sim_cluster *cluster)
{
    struct copies copies = {0};

    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        const struct sim_node *node = &cluster->nodes[i];
        struct replica_info info;
        if (node->state != SIM_NODE_UP) {
            sim_world_violation(cluster->world, "repair", "node %u does not run: %s", i + 1, node->reason);
            free(copies.entries);
            return;
        }
        replica_info(node->replica, &info);
        copies.snapshot = info.snapshot.index > copies.snapshot ? info.snapshot.index : copies.snapshot;
        for (const struct sim_file *file = node->disk.files; file != NULL; file = file->next) {
            add_records(&copies, file);
        }
    }
    if (copies.n > 0) {
        qsort(copies.entries, copies.n, sizeof *copies.entries, position_compare);
    }
    for (unsigned i = 0; i < cluster->n_nodes; i++) {
        check_node(cluster, &copies, i);
    }
    free(copies.entries);
    cluster->stays_down = true;
}
