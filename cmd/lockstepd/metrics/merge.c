#include "cmd/lockstepd/metrics/merge.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/lockstepd/calls/command.h"

static const struct metric_value unknown = {.kind = METRIC_UNKNOWN};

static struct metric_value number(uint64_t value)
{
    return (struct metric_value){.kind = METRIC_NUMBER, .number = value};
}

static const struct merging_peer *peer_of(const struct sample *s, const struct group_sample *g)
{
    for (unsigned i = 0; i < s->merge.n_peers; i++) {
        if (s->merge.peers[i].group == g->group) {
            return &s->merge.peers[i];
        }
    }
    return NULL;
}

/* If a region never made contact, its lag is at least this node's uptime. */
static uint64_t lag_ms(const struct sample *s, const struct merging_peer *peer)
{
    return peer->is_heard ? peer->lag_ms : s->uptime_ms;
}

struct metric_value merge_lag_us(const struct sample *s, const struct group_sample *g)
{
    const struct merging_peer *peer = peer_of(s, g);

    return peer != NULL ? number(1000 * lag_ms(s, peer)) : unknown;
}

struct metric_value merge_skew_us(const struct sample *s, const struct group_sample *g)
{
    const struct merging_peer *peer = peer_of(s, g);

    return peer != NULL ? number(1000 * (uint64_t)imaxabs(peer->skew_ms)) : unknown;
}

struct metric_value merge_missing_bytes(const struct sample *s, const struct group_sample *g)
{
    const struct merging_peer *peer = peer_of(s, g);

    return peer != NULL ? number(peer->missing_bytes) : unknown;
}

struct metric_value merge_comparing(const struct sample *s, const struct group_sample *g)
{
    const struct merging_peer *peer = peer_of(s, g);

    return peer != NULL ? number(peer->is_compared) : unknown;
}

struct metric_value merge_comparison_ratio(const struct sample *s, const struct group_sample *g)
{
    const struct merging_peer *peer = peer_of(s, g);

    return peer != NULL && peer->is_compared ? (struct metric_value){.kind = METRIC_REAL, .real = peer->percent / 100.0}
                                             : unknown;
}

void merge_info_peers_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    for (unsigned i = 0; i < s->merge.n_peers; i++) {
        const struct merging_peer *peer = &s->merge.peers[i];
        const char *name = group_name(peer->group);
        buffer_printf(out,
                      "merge_from_%.*s:lag_ms=%" PRIu64 ",skew_ms=%" PRId64 ",queue_bytes=%" PRIu64
                      ",comparing=%d,percent=%u,missing_bytes=%" PRIu64 "\r\n",
                      (int)strlen(name) - 1, name, lag_ms(s, peer), peer->skew_ms, peer->queue_bytes, peer->is_compared,
                      peer->is_compared ? peer->percent : 0, peer->missing_bytes);
    }
}

void merge_status_peers_write(struct resp_buffer *out, struct sample *s, const struct group_sample *g)
{
    (void)g;
    buffer_printf(out, "[");
    for (unsigned i = 0; i < s->merge.n_peers; i++) {
        const struct merging_peer *peer = &s->merge.peers[i];
        buffer_printf(out,
                      "%s{\"group\":\"%s\",\"lag_ms\":%" PRIu64 ",\"skew_ms\":%" PRId64 ",\"queue_bytes\":%" PRIu64
                      ",\"comparing\":%s,\"percent\":%u,\"missing_bytes\":%" PRIu64 "}",
                      i > 0 ? "," : "", group_name(peer->group), lag_ms(s, peer), peer->skew_ms, peer->queue_bytes,
                      peer->is_compared ? "true" : "false", peer->is_compared ? peer->percent : 0, peer->missing_bytes);
    }
    buffer_printf(out, "]");
}
