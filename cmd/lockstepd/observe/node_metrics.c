#include "cmd/lockstepd/observe/node_metrics.h"

#include <string.h>
#include <xxhash.h>

#include "cmd/lockstepd/util/channels.h"

#define VERSION 1u

const char *const node_metric_names[NODE_METRICS_N] = {
#define NODE_METRIC(constant, name) [constant] = name,
    NODE_METRICS(NODE_METRIC)
#undef NODE_METRIC
};

struct head {
    uint8_t channel, version, reserved[2];
    uint32_t count;
};

uint64_t node_metrics_group_code(const char *name)
{
    return (uint32_t)XXH3_64bits(name, strlen(name));
}

void node_metrics_encode(const uint64_t figures[NODE_METRICS_N], uint8_t frame[NODE_METRICS_FRAME_BYTES])
{
    const struct head head = {.channel = NODE_METRICS_CHANNEL, .version = VERSION, .count = NODE_METRICS_N};

    memcpy(frame, &head, sizeof head);
    memcpy(frame + sizeof head, figures, sizeof(uint64_t) * NODE_METRICS_N);
}

bool node_metrics_decode(const void *frame, size_t len, uint64_t figures[NODE_METRICS_N])
{
    struct head head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    if (head.channel != NODE_METRICS_CHANNEL || head.version != VERSION ||
        (uint64_t)head.count * sizeof(uint64_t) != len - sizeof head) {
        return false;
    }
    const size_t known = head.count < NODE_METRICS_N ? head.count : NODE_METRICS_N;
    memcpy(figures, (const uint8_t *)frame + sizeof head, known * sizeof(uint64_t));
    for (size_t i = known; i < NODE_METRICS_N; i++) {
        figures[i] = NODE_METRIC_UNKNOWN;
    }
    return true;
}
