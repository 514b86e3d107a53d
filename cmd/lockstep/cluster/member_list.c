#include "cmd/lockstep/cluster/member_list.h"

#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/cluster/view/shard_list.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"

#define TIMEOUT_MS 2000u

struct listing {
    uint64_t until_ms;
    bool all;
    json_t *shards; /* receives a JSON object for each shard, or is NULL for text output */
};

static json_t *shard_json(const struct node_status *status)
{
    json_t *members = json_array();

    for (const struct node_member *m = status->members; m < status->members + status->n_members; m++) {
        char address[ADDRESS_TEXT_MAX];
        address_format(address, &m->address);
        json_array_append_new(members, json_pack("{s:I, s:s, s:s, s:b, s:b}", "id", (json_int_t)m->id, "name",
                                                 NODE_NAME(m->id, status->shard), "address", address, "voter", m->voter,
                                                 "leader", m->id == status->leader));
    }
    return json_pack("{s:s*, s:I, s:b, s:o}", "shard", status->shard[0] != '\0' ? status->shard : NULL, "leader",
                     (json_int_t)status->leader, "change_pending", status->change_pending, "members", members);
}

static int shard_cb(const void *ctx, const struct seeds *seeds, const char *shard)
{
    const struct listing *listing = ctx;
    const struct leader_search search = {seeds, shard != NULL ? shard : "", TIMEOUT_MS};
    char error[CONNECTION_ERROR_MAX] = "";
    struct node_status status;
    struct address address;

    while (!leader_find_current(&search, &status, &address, error)) {
        if (now_ms() >= listing->until_ms) {
            fprintf(stderr, "lockstep member: %s%s%s\n", search.shard, shard != NULL ? ": " : "", error);
            fputs("Only a leader can confirm the members. `lockstep status` shows those that a node knows.\n", stderr);
            return EXIT_FAILED;
        }
        progress_wait("member", error);
        pause_ms(100);
    }
    if (listing->all && shard == NULL && status.shard[0] != '\0') { /* it was starting: all shards are visited next */
        return EXIT_OK;
    }
    if (listing->shards != NULL) {
        json_array_append_new(listing->shards, shard_json(&status));
        return EXIT_OK;
    }
    for (const struct node_member *m = status.members; m < status.members + status.n_members; m++) {
        printf("%s %s:%u %s%s\n", NODE_NAME(m->id, shard), m->address.host, m->address.port,
               m->voter ? "voter" : "learner", m->id == status.leader ? ", leader" : "");
    }
    return EXIT_OK;
}

int member_list(const struct seeds *seeds, uint32_t wait_s, bool all, bool json)
{
    const struct listing listing = {now_ms() + (uint64_t)wait_s * 1000, all, json ? json_array() : NULL};
    const struct shard_visit visit = {.command = "member",
                                      .seeds = seeds,
                                      .timeout_ms = TIMEOUT_MS,
                                      .is_quiet = true,
                                      .goes_on = true,
                                      .run = shard_cb,
                                      .ctx = &listing};
    const int code = all                                                 ? shard_list_visit(&visit)
                     : shard_of_seeds_print("member", seeds, TIMEOUT_MS) ? shard_cb(&listing, seeds, NULL)
                                                                         : EXIT_FAILED;

    if (json_array_size(listing.shards) > 0) {
        json_print(all ? json_pack("{s:O}", "shards", listing.shards) : json_incref(json_array_get(listing.shards, 0)));
    }
    json_decref(listing.shards);
    return code;
}
