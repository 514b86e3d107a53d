#include "cmd/lockstep/cluster/member_access.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "base/text.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/view/leader.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/progress.h"
#include "net/tls/proof.h"

#define TIMEOUT_MS 2000
#define DAY_S 86400u
#define YEAR_S (365u * DAY_S)

/* Sends one command, which is safe to retry. On failure, prints why and returns false. */
static bool ask(const struct access_request *r, int argc, const char *const *words)
{
    const struct leader_search search = {r->seeds, r->node.shard, TIMEOUT_MS};
    const uint64_t until_ms = now_ms() + (uint64_t)r->wait_s * 1000;
    char reply[LEADER_REPLY_MAX], error[CONNECTION_ERROR_MAX];
    struct node_status status;
    struct address leader;

    for (;; pause_ms(100)) {
        if (!leader_find_current(&search, &status, &leader, error)) {
            snprintf(reply, sizeof reply, "!%.280s", error);
        } else if (leader_ask(&leader, TIMEOUT_MS, argc, words, reply)) {
            return true;
        } else if (answer_of(reply).kind == ANSWER_TOO_OLD) {
            snprintf(reply, sizeof reply, "-ERR the leader runs a version before 0.5.0: upgrade the nodes");
        }
        if (!answer_is_transient(reply) || now_ms() >= until_ms) {
            fprintf(stderr, "lockstep member: %s\n", leader_reason(reply));
            return false;
        }
        progress_wait("member", leader_reason(reply));
    }
}

int member_allow(const struct access_request *r)
{
    char id[24];

    snprintf(id, sizeof id, "%" PRIu64, r->node.id);
    if (!ask(r, 4, (const char *[]){"LOCKSTEP", "MEMBER", "ALLOW", id})) {
        return EXIT_FAILED;
    }
    if (r->json) {
        json_print(json_pack("{s:s, s:I, s:s}", "done", "allow", "id", (json_int_t)r->node.id, "name",
                             NODE_NAME(r->node.id, r->node.shard)));
    } else {
        printf("done: a spare may use the certificate of node %s\n", NODE_NAME(r->node.id, r->node.shard));
    }
    return EXIT_OK;
}

int member_token(const struct access_request *r, const char *seconds)
{
    char token[PROOF_TEXT_BYTES], hash[PROOF_TEXT_BYTES], key[PROOF_TEXT_BYTES], number[16];
    uint8_t bytes[PROOF_BYTES] = {0};
    uint32_t lasts_s = DAY_S;

    if (seconds != NULL && !option_u32("SECONDS", seconds, 1, YEAR_S, &lasts_s)) {
        return EXIT_USAGE;
    }
    const bool is_drawn = proof_random(bytes);
    hex_format(token, bytes, PROOF_BYTES);
    if (!is_drawn || !proof_hash(token, hash) || !proof_public_key(hash, bytes)) {
        fputs("lockstep member: OpenSSL can't make an Ed25519 key: check its configuration\n", stderr);
        return EXIT_FAILED;
    }
    hex_format(key, bytes, PROOF_BYTES);
    snprintf(number, sizeof number, "%" PRIu32, lasts_s);
    if (!ask(r, 5, (const char *[]){"LOCKSTEP", "MEMBER", "TOKEN", key, number})) {
        return EXIT_FAILED;
    }
    if (r->json) {
        json_print(json_pack("{s:s, s:s, s:I}", "done", "token", "token", token, "seconds", (json_int_t)lasts_s));
    } else {
        puts(token);
    }
    return EXIT_OK;
}

int member_revoke_tokens(const struct access_request *r)
{
    if (!ask(r, 3, (const char *[]){"LOCKSTEP", "MEMBER", "REVOKE-TOKENS"})) {
        return EXIT_FAILED;
    }
    if (r->json) {
        json_print(json_pack("{s:s}", "done", "revoke-tokens"));
    } else {
        puts("done: no token of this shard is valid");
    }
    return EXIT_OK;
}
