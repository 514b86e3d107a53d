#include "cmd/lockstep/cluster/recovery/shard_origins.h"

#include <stdlib.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/files/shard_succession.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "store/merge_alias.h"

#define TIMEOUT_MS 5000u
#define WAIT_MS 15000u
#define POLL_MS 200u
/* An alias differs from its origin only in these bits, since the order of origins breaks ties between assignments. */
#define ALIAS_MASK UINT32_C(0x3fffff)

/* True if some node reports "aligned" in LOCKSTEP SHARD LIST, and none reports "moving". */
static bool is_aligned(const struct new_cluster *members)
{
    unsigned yes = 0, no = 0;

    for (unsigned i = 0; i < members->n_nodes; i++) {
        struct shard_asker asker = {.seeds = {.at = {members->nodes[i].client}, .n = 1}, .timeout_ms = TIMEOUT_MS};
        json_t *reply = shard_ask(&asker, (const char *[]){"LIST"}, 1);
        const char *word = json_string_value(json_array_get(reply, 2));
        yes += word != NULL && strcmp(word, "aligned") == 0;
        no += word != NULL && strcmp(word, "moving") == 0;
        json_decref(reply);
    }
    return yes > 0 && no == 0;
}

static bool others_are_aligned(const struct lost_shard *lost)
{
    bool are = true;

    for (unsigned number = 0; number < STORE_SHARDS_MAX && are; number++) {
        struct new_cluster members = {.n_nodes = 0};
        struct listed_shard shard;
        are = number == lost->number ||
              !listed_shard_parse(shard_succession_line(lost->list, 1 + number), &shard, &members) ||
              is_aligned(&members);
    }
    return are;
}

/* Waits for elections and slot migrations among the surviving shards to end. Returns false on a timeout. */
static bool await_alignment(const struct lost_shard *lost)
{
    for (const uint64_t until_ms = now_ms() + WAIT_MS; !others_are_aligned(lost); pause_ms(POLL_MS)) {
        if (now_ms() >= until_ms) {
            return false;
        }
    }
    return true;
}

static uint32_t living_origin(const struct lost_shard *lost, unsigned group)
{
    return (uint32_t)strtoul(lost->status.groups[group].cluster + 2 * (size_t)MERGE_UUID_SHARED, NULL, 16);
}

static bool is_taken(const struct lost_shard *lost, const struct new_cluster_group *groups,
                     const struct store_merge_aliases *aliases, uint32_t alias)
{
    struct store_merge_info info;
    bool is = alias == 0;

    for (unsigned i = 0; i < lost->status.n_groups; i++) {
        store_merge_info(groups[i].dataset.store, &info);
        for (unsigned k = 0; k < info.n_origins; k++) {
            is = is || info.origins[k].origin == alias;
        }
        is = is || living_origin(lost, i) == alias || (i < aliases->n && aliases->at[i].alias == alias);
    }
    return is;
}

bool shard_origins_keep(const struct lost_shard *lost, struct new_cluster_group *groups, unsigned n)
{
    struct store_merge_aliases aliases = {.n = 0};

    for (unsigned i = 0; i < n; i++) {
        if (store_is_merge_group(groups[i].name)) {
            uint32_t alias = living_origin(lost, i) ^ (store_merge_origin_of(groups[i].uuid) & ALIAS_MASK);
            while (is_taken(lost, groups, &aliases, alias)) {
                alias++;
            }
            aliases.at[aliases.n].origin = living_origin(lost, i);
            aliases.at[aliases.n++].alias = alias;
        }
    }
    if (aliases.n > 0 && !await_alignment(lost)) {
        return false;
    }
    for (unsigned i = 0; i < n; i++) {
        for (unsigned at = MERGE_UUID_SHARED; at < 16 && store_is_merge_group(groups[i].name); at++) {
            groups[i].uuid[at] = (uint8_t)(living_origin(lost, i) >> 8 * (15 - at));
        }
        store_merge_alias(groups[i].dataset.store, &aliases);
    }
    return true;
}
