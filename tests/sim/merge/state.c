#include "tests/sim/merge/state.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sim_command.h"

/* What the vector takes for each origin, at most. */
#define ORIGIN_BYTES 100u

void merge_read(struct store *store, const char *line, struct sim_reply *reply)
{
    struct iovec argv[SIM_ARGS_MAX];
    const unsigned argc = sim_command_words(argv, line);

    sim_reply_reset(reply);
    sim_command_read(store, argv, argc, reply);
}

int64_t merge_number(const struct sim_reply *reply, unsigned i)
{
    const struct sim_value *value = &reply->values[i];

    return value->type == SIM_VALUE_INTEGER ? value->integer
           : value->type == SIM_VALUE_BULK  ? (int64_t)strtod(sim_reply_bytes(reply, i), NULL)
                                            : 0;
}

int64_t merge_read_number(struct store *store, const char *line)
{
    struct sim_reply reply;

    sim_reply_init(&reply);
    merge_read(store, line, &reply);
    const int64_t number = merge_number(&reply, 0);
    sim_reply_fini(&reply);
    return number;
}

static bool is_living(const struct store_merge_info infos[MERGE_REGIONS], uint32_t origin)
{
    return infos[0].origin == origin || infos[1].origin == origin || infos[2].origin == origin;
}

static uint64_t stamp_of(const struct store_merge_info *info, uint32_t origin)
{
    for (unsigned i = 0; i < info->n_origins; i++) {
        if (info->origins[i].origin == origin) {
            return info->origins[i].timestamp;
        }
    }
    return 0;
}

static bool has_all_of(const struct store_merge_info infos[MERGE_REGIONS], unsigned own, unsigned other)
{
    const struct store_merge_info *theirs = &infos[other];
    bool has = stamp_of(&infos[own], theirs->origin) >= theirs->last_write;

    for (unsigned i = 0; i < theirs->n_origins; i++) {
        const uint32_t origin = theirs->origins[i].origin;
        has = has && (is_living(infos, origin) || stamp_of(&infos[own], origin) == STORE_MERGE_SEALED);
    }
    return has;
}

bool merge_is_quiet(struct store *const stores[MERGE_REGIONS])
{
    struct store_merge_info infos[MERGE_REGIONS];
    bool is = true;

    for (unsigned i = 0; i < MERGE_REGIONS; i++) {
        store_merge_info(stores[i], &infos[i]);
        is = is && infos[i].n_contexts == 0;
    }
    for (unsigned i = 0; i < MERGE_REGIONS * MERGE_REGIONS && is; i++) {
        is = has_all_of(infos, i / MERGE_REGIONS, i % MERGE_REGIONS);
    }
    return is;
}

void merge_check_equal(struct sim_world *world, struct store *const stores[MERGE_REGIONS])
{
    struct store_merge_sums first, sums;

    store_merge_sums(stores[0], &first);
    for (unsigned i = 1; i < MERGE_REGIONS; i++) {
        store_merge_sums(stores[i], &sums);
        if (sums.keys != first.keys || sums.checksum != first.checksum) {
            sim_world_violation(world, "convergence",
                                "a and %c have merged everything, but have other cells, in %" PRIu64 " and %" PRIu64
                                " keys",
                                'a' + i, first.keys, sums.keys);
        }
    }
}

bool merge_is_empty(struct store *store)
{
    struct store_merge_info info;
    struct store_merge_sums sums;

    store_merge_info(store, &info);
    store_merge_sums(store, &sums);
    return store_keys(store) == 0 && sums.keys == 0 && info.hidden_keys == 0 && info.markers == 0 &&
           info.cell_bytes <= info.n_origins * ORIGIN_BYTES;
}

void merge_print_state(struct store *store, unsigned region)
{
    struct store_merge_info info;

    store_merge_info(store, &info);
    fprintf(stderr,
            "  %c: origin %" PRIx32 ", last write %" PRIx64 ", %" PRIu64 " keys, %" PRIu64 " hidden, %" PRIu64
            " markers, %" PRIu64 " bytes of cells, %u contexts, vector",
            'a' + region, info.origin, info.last_write, store_keys(store), info.hidden_keys, info.markers,
            info.cell_bytes, info.n_contexts);
    for (unsigned i = 0; i < info.n_origins; i++) {
        const struct store_merge_origin *o = &info.origins[i];
        fprintf(stderr, " %" PRIx32 ":%" PRIx64 "%s", o->origin, o->timestamp, o->is_retired ? " (retired)" : "");
    }
    fprintf(stderr, "\n");
}
