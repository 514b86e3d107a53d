#include "cmd/lockstepd/observe/figures.h"

#include <string.h>
#include <xxhash.h>

#define VERSION 1u

const char *const figure_names[FIGURES_N] = {
#define FIGURE(constant, name) [constant] = name,
    FIGURES(FIGURE)
#undef FIGURE
};

struct head {
    uint8_t channel, version, reserved[2];
    uint32_t count;
};

uint64_t figures_group_code(const char *name)
{
    return (uint32_t)XXH3_64bits(name, strlen(name));
}

void figures_encode(const uint64_t figures[FIGURES_N], uint8_t frame[FIGURES_FRAME_BYTES])
{
    const struct head head = {.channel = FIGURES_CHANNEL, .version = VERSION, .count = FIGURES_N};

    memcpy(frame, &head, sizeof head);
    memcpy(frame + sizeof head, figures, sizeof(uint64_t) * FIGURES_N);
}

bool figures_decode(const void *frame, size_t len, uint64_t figures[FIGURES_N])
{
    struct head head;

    if (len < sizeof head) {
        return false;
    }
    memcpy(&head, frame, sizeof head);
    if (head.channel != FIGURES_CHANNEL || head.version != VERSION ||
        (uint64_t)head.count * sizeof(uint64_t) != len - sizeof head) {
        return false;
    }
    const size_t known = head.count < FIGURES_N ? head.count : FIGURES_N;
    memcpy(figures, (const uint8_t *)frame + sizeof head, known * sizeof(uint64_t));
    for (size_t i = known; i < FIGURES_N; i++) {
        figures[i] = FIGURE_UNKNOWN;
    }
    return true;
}
