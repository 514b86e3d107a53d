#include "cmd/lockstepd/node/shards/list_check.h"

#include "cmd/lockstepd/node/shards/shards_private.h"
#include "store/arg.h"

#define SERVICE "shard.list-version"
#define RETRY_US 50000u

static void serve_cb(void *ctx, struct shard_answer *answer, const struct iovec *argv, unsigned argc)
{
    struct store_reply *reply = shard_answer_reply(answer);

    (void)argv, (void)argc;
    reply->ops->integer(reply, (int64_t)shard_list_stored_version(group_store(shards_group(ctx))));
    shard_answer_end(answer);
}

void list_check_init(struct shards *shards)
{
    shards->list_check.service =
        (struct shard_service){.name = SERVICE, .ctx = shards, .is_linearizable = true, .serve = serve_cb};
    shard_serve(shards, &shards->list_check.service);
}

/* Only a leader below feature level 9 replies with an error. Then this node has to rely on gossip alone. */
static void called_cb(void *ctx, struct reply_reader *reply)
{
    struct shards *shards = ctx;
    struct list_check *check = &shards->list_check;
    struct reply_element element;

    check->is_calling = false;
    check->retry_us = check->asked_us + RETRY_US;
    if (reply != NULL) {
        reply_next(reply, &element);
        check->version = element.kind == REPLY_INTEGER ? (uint64_t)element.integer : 0;
        shards->has_changed = true;
    }
}

uint64_t list_check_poll(struct shards *shards, uint64_t age_us)
{
    struct list_check *check = &shards->list_check;
    const uint64_t now_us = group_now_us(shards_group(shards));
    const struct iovec word = arg_of(SERVICE);

    if (shards->directory != NULL && shards->directory->list.version >= check->version) {
        check->current_us = check->asked_us;
        check->retry_us = 0;
    }
    const bool is_due = check->current_us == 0 || now_us - check->current_us > age_us;
    if (is_due && !check->is_calling && now_us >= check->retry_us) {
        check->asked_us = now_us;
        check->version = UINT64_MAX;
        check->is_calling = shard_call(shards, 0, &word, 1, called_cb, shards);
    }
    return check->current_us;
}

uint64_t list_check_lease(struct shards *shards)
{
    const uint64_t lease_us = LIST_LEASE_MS * UINT64_C(1000), current_us = list_check_poll(shards, lease_us / 4);

    return current_us != 0 ? current_us + lease_us : 1;
}
