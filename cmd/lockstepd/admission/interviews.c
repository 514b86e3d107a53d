#include "cmd/lockstepd/admission/interviews.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/certificates.h"

/* How versions before 0.5.0 refuse a challenge. */
static const char old_refusal[] = "it is not a Lockstep node";

/* A probe's id in net/peer.h is its index in the list, plus 1. */
static uint64_t id_of(const struct interviews *all, const struct interview *one)
{
    return (uint64_t)(one - all->list) + 1;
}

/* The connection is closed in the next tick, since callbacks of net/peer.h must not do so. */
static void conclude(struct interview *one, enum interview_outcome outcome)
{
    if (one->state == INTERVIEW_DIALS) {
        one->result = one->next;
        one->result.outcome = outcome;
        one->has_result = true;
        one->state = INTERVIEW_ENDS;
    }
}

/* --- The connection ----------------------------------------------------------------------------------------------- */

static uint64_t random_cb(void *ctx)
{
    (void)ctx;
    return 0; /* few nodes dial, so their attempts need not be spread */
}

static size_t hello_cb(void *ctx, uint64_t id, void *buf, size_t capacity)
{
    struct interviews *all = ctx;
    struct interview *one = &all->list[id - 1];
    struct challenge challenge = {.magic = CHALLENGE_MAGIC, .n_groups = all->n_groups, .verdict = one->verdict};

    assert(capacity >= sizeof challenge);
    one->next.outcome = one->next.outcome == INTERVIEW_ABSENT ? INTERVIEW_LATE : one->next.outcome;
    memcpy(challenge.nonce, one->next.nonce, sizeof challenge.nonce);
    memcpy(buf, &challenge, sizeof challenge);
    return sizeof challenge;
}

/* judge_cb follows at once. */
static const char *certified_cb(void *ctx, const void *frame, size_t len, const struct tls *tls)
{
    (void)frame, (void)len;
    tls_peer_key_id(tls, ((struct interviews *)ctx)->key);
    return NULL;
}

static uint64_t judge_cb(void *ctx, uint64_t id, const void *frame, size_t len, const char **why)
{
    struct interviews *all = ctx;
    struct interview *one = &all->list[id - 1];

    *why = "its answer is not a profile";
    memcpy(one->next.key, all->key, sizeof all->key);
    all->key[0] = '\0';
    if (profile_decode(frame, len, &one->next.profile)) {
        conclude(one, INTERVIEW_ANSWERED);
    }
    return 0;
}

static bool frame_cb(void *ctx, uint64_t id, uint64_t connection, const void *frame, size_t len)
{
    (void)ctx, (void)id, (void)connection, (void)frame, (void)len;
    return false; /* no link ever comes up */
}

/* With `peer-auth optional` the next attempt may succeed without TLS, so a failure does not end the interview. */
static void failed_cb(void *ctx, uint64_t id, const char *why, bool has_answered)
{
    struct interview *one = &((struct interviews *)ctx)->list[id - 1];

    if (has_answered && strstr(why, old_refusal) != NULL) {
        conclude(one, INTERVIEW_OLD);
    } else if (one->next.outcome != INTERVIEW_FAILED) {
        one->next.outcome = has_answered ? INTERVIEW_FAILED : INTERVIEW_ABSENT;
        (void)snprintf(one->next.failure, sizeof one->next.failure, "%s", why);
    }
}

static bool open_peers(struct interviews *all)
{
    if (all->peers == NULL) {
        all->peers = peers_new(&(struct peers_config){.loop = all->loop,
                                                      .ctx = all,
                                                      .random = random_cb,
                                                      .hello = hello_cb,
                                                      .judge = judge_cb,
                                                      .frame = frame_cb,
                                                      .failed = failed_cb,
                                                      .keys = certificates_for_nodes(all->config->certificates),
                                                      .plain_too = all->config->peer_auth == TLS_AUTH_OPTIONAL,
                                                      .certified = certified_cb});
    }
    return all->peers != NULL;
}

/* --- The list ----------------------------------------------------------------------------------------------------- */

static struct interview *find(struct interviews *all, const struct config_member *node)
{
    for (struct interview *one = all->list; one < all->list + INTERVIEWS_MAX; one++) {
        if (one->node.peer_port == node->peer_port && strcmp(one->node.host, node->host) == 0) {
            return one;
        }
    }
    return NULL;
}

static struct interview *find_oldest(struct interviews *all)
{
    struct interview *oldest = all->list;

    for (struct interview *one = all->list; one < all->list + INTERVIEWS_MAX; one++) {
        oldest = one->next.begun_ms < oldest->next.begun_ms ? one : oldest;
    }
    return oldest;
}

static void hang_up(struct interviews *all, struct interview *one)
{
    if (one->state != INTERVIEW_IDLE) {
        peers_remove(all->peers, id_of(all, one));
        one->state = INTERVIEW_IDLE;
    }
}

void interviews_init(struct interviews *all, uv_loop_t *loop, const struct config *config, unsigned n_groups)
{
    memset(all, 0, sizeof *all);
    all->loop = loop;
    all->config = config;
    all->n_groups = n_groups;
}

void interviews_close(struct interviews *all)
{
    if (all->peers != NULL) {
        peers_close(all->peers, NULL, NULL);
    }
    all->is_closed = true;
}

void interviews_tick(struct interviews *all)
{
    for (struct interview *one = all->list; one < all->list + INTERVIEWS_MAX; one++) {
        if (uv_now(all->loop) >= one->next.begun_ms + INTERVIEW_MS) {
            conclude(one, one->next.outcome);
        }
        if (one->state == INTERVIEW_ENDS) {
            hang_up(all, one);
        }
    }
}

/* If the probe can't start, there is no result, and so the node is not admitted. */
void interviews_begin(struct interviews *all, const struct config_member *node, const struct verdict *verdict)
{
    struct interview *one = find(all, node);
    struct config_via via;

    if (all->is_closed) {
        return;
    }
    if (one == NULL) {
        one = find_oldest(all);
        one->has_result = false;
    }
    hang_up(all, one);
    one->node = *node;
    one->next = (struct interview_result){.outcome = INTERVIEW_LATE, .begun_ms = uv_now(all->loop)};
    one->verdict = verdict != NULL ? *verdict : (struct verdict){0};
    if (proof_random(one->next.nonce) && open_peers(all)) {
        const bool has_via = config_find_via(all->config, node->id, &via);
        one->state = INTERVIEW_DIALS;
        peers_add(all->peers, id_of(all, one), has_via ? via.host : node->host, has_via ? via.port : node->peer_port);
    }
}

bool interviews_is_under_way(struct interviews *all, const struct config_member *node)
{
    const struct interview *one = find(all, node);

    return one != NULL && one->state == INTERVIEW_DIALS;
}

const struct interview_result *interviews_result(struct interviews *all, const struct config_member *node,
                                                 uint64_t since_ms)
{
    const struct interview *one = find(all, node);

    return one != NULL && one->has_result && one->result.begun_ms >= since_ms ? &one->result : NULL;
}
