#include "cmd/lockstepd/pool/poll.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/join/gate.h"
#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/place.h"
#include "cmd/lockstepd/node/spare/pool_node.h"
#include "consensus/members/spares.h"

#define MEMBERS_SERVICE "pool.members"
#define REPLACE_SERVICE "pool.replace"
#define HEAD_BYTES offsetof(struct pool_poll_report, members)

static_assert(HEAD_BYTES == 224, "wire format");
static_assert(sizeof(struct pool_poll_member) == 360, "wire format");

/* --- At each shard's leader --------------------------------------------------------------------------------------- */

static struct pool_address parse(const char *address)
{
    struct config_member member = {0};

    (void)address_parse(address, &member);
    return pool_address_of(&member);
}

static void describe(struct node *node, struct pool_poll_report *report)
{
    struct group *first = node_first_group(node);
    struct replica *replica = group_replica(first);
    const struct replacement *last = replacement_newest(replica);
    struct join_requirements needs = {0};
    struct replica_info info;

    replica_info(replica, &info);
    gate_measure_data(node, &needs);
    *report = (struct pool_poll_report){
        .data_bytes = needs.data_bytes, .limit_bytes = needs.limit_bytes, .leader = info.leader, .n = info.n_servers};
    report->next_id = info.next_id;
    report->history = group_history_id(first)->id;
    memcpy(report->uuid, group_uuid(first), sizeof report->uuid);
    if (last->stage == REPLACEMENT_RUNNING) {
        report->leaving = last->old_id;
        report->arriving = last->new_id;
        report->arriving_address = parse(last->address);
    }
    for (unsigned i = 0; i < info.n_servers; i++) {
        const uint64_t id = info.servers[i].id;
        report->members[i] = (struct pool_poll_member){
            .id = id,
            .down_ms = replica_spares_is_up(replica, id) ? 0 : 1 + replica_spares_health(replica, id).down_us / 1000,
            .address = parse(info.servers[i].address),
            .place = place_of(first, &info.servers[i])};
    }
}

static void members_cb(void *node, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct store_reply *reply = shard_answer_reply(answer);
    struct pool_poll_report report;

    (void)argv, (void)argc;
    if (!shards_is_outside(node_shards(node))) {
        describe(node, &report);
        reply->ops->bulk(reply, (const char *)&report, HEAD_BYTES + report.n * sizeof *report.members);
    }
    shard_answer_end(answer);
}

/* Begins to replace member `id`. That gives the new node no credential: the gate checks it when it offers itself. */
static void replace(struct node *node, uint64_t id, const char *address)
{
    const char *why = "";

    if (replacement_begin(group_replica(node_first_group(node)), id, address[0] != '\0' ? address : NULL, &why) !=
        REPLICA_OK) {
        node_log(node, LOG_LEVEL_DEBUG, "the pool can't replace node %" PRIu64 " now: %s", id, why);
    }
}

static void replace_cb(void *node, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    char address[REPLICA_ADDRESS_MAX + 1];
    uint64_t id;

    if (argc == 3 && arg_digits(argv[1], &id) && arg_text(argv[2], address, sizeof address) &&
        (address[0] == '\0' || address_parse(address, &(struct config_member){0}))) {
        replace(node, id, address);
    }
    shard_answer_end(answer);
}

void pool_poll_init(struct pool_poll *s, struct node *node)
{
    *s = (struct pool_poll){.node = node,
                            .members = {.name = MEMBERS_SERVICE, .ctx = node, .serve = members_cb},
                            .replace = {.name = REPLACE_SERVICE, .ctx = node, .serve = replace_cb}};
    shard_serve(node_shards(node), &s->members);
    shard_serve(node_shards(node), &s->replace);
}

void pool_poll_fini(struct pool_poll *s)
{
    free(s->shards);
}

/* --- At the first shard's leader ---------------------------------------------------------------------------------- */

static bool is_address(const struct pool_address *a)
{
    return memchr(a->host, 0, sizeof a->host) != NULL && memchr(a->region, 0, sizeof a->region) != NULL;
}

static bool decode(struct iovec bytes, struct pool_poll_report *report)
{
    if (bytes.iov_len < HEAD_BYTES || bytes.iov_len > sizeof *report) {
        return false;
    }
    memcpy(report, bytes.iov_base, bytes.iov_len);
    bool ok =
        report->n == (bytes.iov_len - HEAD_BYTES) / sizeof *report->members && is_address(&report->arriving_address);
    for (unsigned i = 0; ok && i < report->n; i++) {
        ok = is_address(&report->members[i].address) && place_is_terminated(&report->members[i].place);
    }
    return ok;
}

static void answered_cb(void *ctx, struct reply_reader *reply)
{
    struct pool_poll_shard *shard = ctx;
    struct reply_element element = {.kind = REPLY_NULL};
    struct pool_poll_report report;

    shard->is_called = false;
    if (reply != NULL) {
        reply_next(reply, &element);
    }
    if (element.kind == REPLY_BULK && shard->called_round != 0 && decode(element.text, &report)) {
        shard->report = report;
        shard->round = shard->called_round;
    }
}

static uint64_t identity_of(const struct pool_poll *s, unsigned shard)
{
    return shards_are_on(node_shards(s->node)) ? shards_identity(node_shards(s->node), shard) : 0;
}

bool pool_poll_begin(struct pool_poll *s)
{
    struct shards *shards = node_shards(s->node);
    const struct iovec word = arg_of(MEMBERS_SERVICE);

    if (s->shards == NULL && (s->shards = calloc(STORE_SHARDS_MAX, sizeof *s->shards)) == NULL) {
        return false;
    }
    s->shards[0].round = ++s->round;
    describe(s->node, &s->shards[0].report);
    for (unsigned i = 1; i < STORE_SHARDS_MAX; i++) {
        struct pool_poll_shard *shard = &s->shards[i];
        const uint64_t identity = identity_of(s, i);
        if (identity != shard->identity) {
            *shard = (struct pool_poll_shard){.is_called = shard->is_called, .is_new = true, .identity = identity};
        }
        if (identity != 0 && !shard->is_called) {
            shard->called_round = s->round;
            shard->is_called = shard_call(shards, i, &word, 1, answered_cb, shard);
        }
    }
    return true;
}

bool pool_poll_is_complete(const struct pool_poll *s)
{
    bool is = true;

    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        is = is && !(s->shards[i].is_called && s->shards[i].called_round == s->round);
    }
    return is;
}

void pool_poll_end(struct pool_poll *s)
{
    for (unsigned i = 0; i < STORE_SHARDS_MAX; i++) {
        s->shards[i].is_fresh = s->shards[i].round == s->round;
        s->shards[i].is_new = false;
    }
}

bool pool_poll_has_all_shards(const struct pool_poll *s)
{
    bool has = true;

    for (unsigned i = 1; has && i < STORE_SHARDS_MAX; i++) {
        has = !s->shards[i].is_new && s->shards[i].identity == identity_of(s, i);
    }
    return has;
}

void pool_poll_replace(struct pool_poll *s, unsigned shard, uint64_t id, const struct config_member *by)
{
    char digits[24], address[REPLICA_ADDRESS_MAX + 1] = "";

    if (by != NULL) {
        address_format(by, address);
    }
    (void)snprintf(digits, sizeof digits, "%" PRIu64, id);
    if (shard == 0) {
        replace(s->node, id, address);
    } else if (identity_of(s, shard) == s->shards[shard].identity) {
        const struct iovec argv[] = {arg_of(REPLACE_SERVICE), arg_of(digits), arg_of(address)};
        (void)shard_call(node_shards(s->node), shard, argv, 3, NULL, NULL);
    }
}

const char *pool_poll_shard_name(const struct pool_poll *s, unsigned number)
{
    const struct shards *shards = node_shards(s->node);
    const struct shard *shard = shards_are_on(shards) ? shards_get(shards, number) : NULL;

    return number == 0 ? SHARD_FIRST_NAME : shard != NULL ? shard->name : NULL;
}
