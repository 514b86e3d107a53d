#include "cmd/lockstepd/node/links/hello.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "cmd/lockstepd/util/channels.h"

#define HELLO_VERSION 2u
/* The redirect port is stored in the last bytes of the host field, unless the host needs them. */
#define REDIRECT_PORT_AT (HELLO_HOST_BYTES - sizeof(uint16_t))
#define FOUNDERS_AT (REDIRECT_PORT_AT - sizeof(uint32_t))
#define HISTORY_AT (FOUNDERS_AT - sizeof(uint64_t))
#define PROCESS_AT (HISTORY_AT - sizeof(uint32_t))

struct wire_hello {
    char magic[8];
    uint32_t version, copy;
    uint8_t group[16];
    uint64_t id, incarnation, peer;
    uint32_t election_timeout_ms, heartbeat_ms, rho_ppm, feature_level;
    char host[HELLO_HOST_BYTES];
    /* Earlier versions read these bytes as part of `host`, after its NUL. */
    uint16_t takes, sentinel_port;
    uint32_t port, peer_copy;
};
static_assert(sizeof(struct wire_hello) == HELLO_BYTES, "wire format");

[[gnu::nonstring]] static const char hello_magic[8] = "LOCKSTEP";

void hello_encode(const struct hello *hello, uint8_t bytes[HELLO_BYTES])
{
    struct wire_hello w = {.version = HELLO_VERSION,
                           .copy = hello->copy,
                           .id = hello->id,
                           .incarnation = hello->incarnation,
                           .peer = hello->peer,
                           .election_timeout_ms = hello->election_timeout_ms,
                           .heartbeat_ms = hello->heartbeat_ms,
                           .rho_ppm = hello->rho_ppm,
                           .feature_level = hello->feature_level,
                           .takes = hello->takes,
                           .sentinel_port = hello->sentinel_port,
                           .port = hello->port,
                           .peer_copy = hello->peer_copy};

    memcpy(w.magic, hello_magic, sizeof w.magic);
    memcpy(w.group, hello->group, sizeof w.group);
    (void)snprintf(w.host, sizeof w.host, "%s", hello->host);
    if (strlen(w.host) < REDIRECT_PORT_AT) {
        memcpy(w.host + REDIRECT_PORT_AT, &hello->redirect_port, sizeof hello->redirect_port);
    }
    if (strlen(w.host) < HISTORY_AT) {
        memcpy(w.host + HISTORY_AT, &hello->history, sizeof hello->history);
        memcpy(w.host + FOUNDERS_AT, &hello->founders, sizeof hello->founders);
    }
    if (strlen(w.host) < PROCESS_AT) {
        memcpy(w.host + PROCESS_AT, &hello->process, sizeof hello->process);
    }
    memcpy(bytes, &w, sizeof w);
}

const char *hello_decode(const void *bytes, size_t len, struct hello *hello)
{
    struct wire_hello w;

    if (len != sizeof w || memcmp(bytes, hello_magic, sizeof hello_magic) != 0) {
        return "it is not a Lockstep node";
    }
    memcpy(&w, bytes, sizeof w);
    if (w.version != HELLO_VERSION) {
        return "it speaks another version of the peer protocol";
    }
    if (memchr(w.host, 0, sizeof w.host) == NULL || w.port > 65535) {
        return "its address is malformed";
    }
    *hello = (struct hello){.id = w.id,
                            .incarnation = w.incarnation,
                            .copy = w.copy > 0 ? w.copy : 1,
                            .peer = w.peer,
                            .peer_copy = w.peer_copy,
                            .election_timeout_ms = w.election_timeout_ms,
                            .heartbeat_ms = w.heartbeat_ms,
                            .rho_ppm = w.rho_ppm,
                            .feature_level = w.feature_level,
                            .port = w.port,
                            .takes = w.takes,
                            .sentinel_port = w.sentinel_port};
    memcpy(hello->group, w.group, sizeof hello->group);
    (void)snprintf(hello->host, sizeof hello->host, "%s", w.host);
    if (strlen(w.host) < REDIRECT_PORT_AT) {
        memcpy(&hello->redirect_port, w.host + REDIRECT_PORT_AT, sizeof hello->redirect_port);
    }
    if (strlen(w.host) < HISTORY_AT) {
        memcpy(&hello->history, w.host + HISTORY_AT, sizeof hello->history);
        memcpy(&hello->founders, w.host + FOUNDERS_AT, sizeof hello->founders);
    }
    if (strlen(w.host) < PROCESS_AT) {
        memcpy(&hello->process, w.host + PROCESS_AT, sizeof hello->process);
    }
    return NULL;
}

#define REFUSE(why, ...) error_format(why, HELLO_REASON_BYTES, __VA_ARGS__)

bool hello_fits(const struct hello *own, const struct hello *other, uint64_t expected_id, char why[HELLO_REASON_BYTES])
{
    if (memcmp(other->group, own->group, sizeof own->group) != 0) {
        return REFUSE(why, HELLO_OTHER_CLUSTER ", whose group this node does not have: check cluster-name and the "
                                               "members on both nodes");
    }
    if (other->rho_ppm != own->rho_ppm) {
        return REFUSE(why, "it runs with clock-rate-error %u, this node with %u: all nodes of a cluster must agree",
                      other->rho_ppm, own->rho_ppm);
    }
    if (other->peer != 0 && other->peer != own->id) {
        return REFUSE(why, HELLO_OTHER_NODE ": check its member lines");
    }
    if (expected_id != 0 && other->id != expected_id) {
        return REFUSE(why, "another node answers at this member's address: check the member lines");
    }
    if (other->id == own->id) {
        return REFUSE(why, "it uses this node's own id: give every node its own");
    }
    /* Refuse a peer that expects a newer copy. One that expects an older copy learns of this one from the answer. */
    if (other->peer_copy > own->copy) {
        const unsigned long long id = own->id;
        return REFUSE(why,
                      "it looks for copy %u of node %llu, which runs with copy %u: start node %llu with the data "
                      "directory that has copy %u",
                      other->peer_copy, id, own->copy, id, other->peer_copy);
    }
    return true;
}

uint32_t hello_bit_of(unsigned channel)
{
    static const uint32_t bits[LINK_CHANNELS] = {[NODE_METRICS_CHANNEL] = HELLO_METRICS,
                                                 [WAITERS_CHANNEL] = HELLO_WAITERS,
                                                 [SUBSCRIBERS_CHANNEL] = HELLO_SUBSCRIBERS,
                                                 [HANDOVER_CHANNEL] = HELLO_HANDOVER,
                                                 [RESTART_CHANNEL] = HELLO_RESTART,
                                                 [REPOSITORIES_CHANNEL] = HELLO_REPOSITORIES,
                                                 [JOBS_CHANNEL] = HELLO_JOBS,
                                                 [REHEARSALS_CHANNEL] = HELLO_REHEARSALS,
                                                 [READERS_CHANNEL] = HELLO_READERS};

    assert(channel < LINK_CHANNELS && bits[channel] != 0);
    return bits[channel];
}
