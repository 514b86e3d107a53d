#include "cmd/lockstepd/join/probes.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/certificates.h"

/* The text with which versions before 0.5.0 refuse a challenge. */
static const char old_refusal[] = "it is not a Lockstep node";

/* A probe's id in net/peer.h is its index in the list, plus 1. */
static uint64_t id_of(const struct join_probes *all, const struct join_probe *one)
{
    return (uint64_t)(one - all->list) + 1;
}

/* Records the probe's outcome. The connection is closed in the next tick, since callbacks of net/peer.h must not close
 * it. */
static void conclude(struct join_probe *one, enum join_probe_outcome outcome)
{
    if (one->state == JOIN_PROBE_DIALS) {
        one->result = one->next;
        one->result.outcome = outcome;
        one->has_result = true;
        one->state = JOIN_PROBE_ENDS;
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
    struct join_probes *all = ctx;
    struct join_probe *one = &all->list[id - 1];
    struct challenge challenge = {.magic = CHALLENGE_MAGIC, .n_groups = all->n_groups, .verdict = one->verdict};

    assert(capacity >= sizeof challenge);
    one->next.outcome = one->next.outcome == JOIN_PROBE_ABSENT ? JOIN_PROBE_LATE : one->next.outcome;
    memcpy(challenge.nonce, one->next.nonce, sizeof challenge.nonce);
    memcpy(buf, &challenge, sizeof challenge);
    return sizeof challenge;
}

/* Only notes the certificate's key for answer_cb, which is called next. */
static const char *certified_cb(void *ctx, const void *frame, size_t len, const struct tls *tls)
{
    (void)frame, (void)len;
    tls_peer_key_id(tls, ((struct join_probes *)ctx)->key);
    return NULL;
}

static uint64_t answer_cb(void *ctx, uint64_t id, const void *frame, size_t len, const char **why)
{
    struct join_probes *all = ctx;
    struct join_probe *one = &all->list[id - 1];

    *why = "its answer is not a profile";
    memcpy(one->next.key, all->key, sizeof all->key);
    all->key[0] = '\0';
    if (profile_decode(frame, len, &one->next.profile)) {
        if (len >= sizeof(struct profile) + sizeof(struct place)) {
            memcpy(&one->next.place, (const uint8_t *)frame + sizeof(struct profile), sizeof(struct place));
            one->next.place = place_is_terminated(&one->next.place) ? one->next.place : (struct place){0};
        }
        conclude(one, JOIN_PROBE_ANSWERED);
    }
    return 0;
}

static bool frame_cb(void *ctx, uint64_t id, uint64_t connection, const void *frame, size_t len)
{
    (void)ctx, (void)id, (void)connection, (void)frame, (void)len;
    return false; /* no link ever comes up */
}

/* With `peer-auth optional` the next attempt may succeed without TLS, so a failure does not end the probe. */
static void failed_cb(void *ctx, uint64_t id, const char *why, bool has_answered)
{
    struct join_probe *one = &((struct join_probes *)ctx)->list[id - 1];

    if (has_answered && strstr(why, old_refusal) != NULL) {
        conclude(one, JOIN_PROBE_OLD);
    } else if (one->next.outcome != JOIN_PROBE_FAILED) {
        one->next.outcome = has_answered ? JOIN_PROBE_FAILED : JOIN_PROBE_ABSENT;
        (void)snprintf(one->next.failure, sizeof one->next.failure, "%s", why);
    }
}

static bool open_peers(struct join_probes *all)
{
    if (all->peers == NULL) {
        all->peers = peers_new(&(struct peers_config){.loop = all->loop,
                                                      .ctx = all,
                                                      .random = random_cb,
                                                      .hello = hello_cb,
                                                      .judge = answer_cb,
                                                      .frame = frame_cb,
                                                      .failed = failed_cb,
                                                      .keys = certificates_for_nodes(all->config->certificates),
                                                      .plain_too = all->config->peer_auth == TLS_AUTH_OPTIONAL,
                                                      .certified = certified_cb});
    }
    return all->peers != NULL;
}

/* --- The list ----------------------------------------------------------------------------------------------------- */

static struct join_probe *find(struct join_probes *all, const struct config_member *node)
{
    for (struct join_probe *one = all->list; one < all->list + JOIN_PROBES_MAX; one++) {
        if (one->node.peer_port == node->peer_port && strcmp(one->node.host, node->host) == 0) {
            return one;
        }
    }
    return NULL;
}

static struct join_probe *find_oldest(struct join_probes *all)
{
    struct join_probe *oldest = all->list;

    for (struct join_probe *one = all->list; one < all->list + JOIN_PROBES_MAX; one++) {
        oldest = one->next.begun_ms < oldest->next.begun_ms ? one : oldest;
    }
    return oldest;
}

static void hang_up(struct join_probes *all, struct join_probe *one)
{
    if (one->state != JOIN_PROBE_IDLE) {
        peers_remove(all->peers, id_of(all, one));
        one->state = JOIN_PROBE_IDLE;
    }
}

void probes_init(struct join_probes *all, uv_loop_t *loop, const struct config *config, unsigned n_groups)
{
    memset(all, 0, sizeof *all);
    all->loop = loop;
    all->config = config;
    all->n_groups = n_groups;
}

void probes_close(struct join_probes *all)
{
    if (all->peers != NULL) {
        peers_close(all->peers, NULL, NULL);
    }
    all->is_closed = true;
}

void probes_tick(struct join_probes *all)
{
    for (struct join_probe *one = all->list; one < all->list + JOIN_PROBES_MAX; one++) {
        if (uv_now(all->loop) >= one->next.begun_ms + JOIN_PROBE_MS) {
            conclude(one, one->next.outcome);
        }
        if (one->state == JOIN_PROBE_ENDS) {
            hang_up(all, one);
        }
    }
}

/* If the probe can't start, there is no result, and so the node is not admitted. */
void probes_begin(struct join_probes *all, const struct config_member *node, const struct join_decision *verdict)
{
    struct join_probe *one = find(all, node);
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
    one->next = (struct join_probe_result){.outcome = JOIN_PROBE_LATE, .begun_ms = uv_now(all->loop)};
    one->verdict = verdict != NULL ? *verdict : (struct join_decision){0};
    if (proof_random(one->next.nonce) && open_peers(all)) {
        const bool has_via = config_find_via(all->config, node->id, &via);
        one->state = JOIN_PROBE_DIALS;
        peers_add(all->peers, id_of(all, one), has_via ? via.host : node->host, has_via ? via.port : node->peer_port);
    }
}

bool probes_is_under_way(struct join_probes *all, const struct config_member *node)
{
    const struct join_probe *one = find(all, node);

    return one != NULL && one->state == JOIN_PROBE_DIALS;
}

const struct join_probe_result *probes_result(struct join_probes *all, const struct config_member *node,
                                              uint64_t since_ms)
{
    const struct join_probe *one = find(all, node);

    return one != NULL && one->has_result && one->result.begun_ms >= since_ms ? &one->result : NULL;
}
