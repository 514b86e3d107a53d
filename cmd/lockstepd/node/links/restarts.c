#include "cmd/lockstepd/node/links/restarts.h"

#include <string.h>

#include "cmd/lockstepd/util/channels.h"

#define VERSION 1u

static const uint8_t announcement[8] = {RESTART_CHANNEL, VERSION};

struct iovec restarts_announcement(void)
{
    return (struct iovec){(void *)(uintptr_t)announcement, sizeof announcement};
}

bool restarts_receive(struct restarts *restarts, uint64_t member, const void *frame, size_t len)
{
    if (len != sizeof announcement || memcmp(frame, announcement, len) != 0) {
        return false;
    }
    restarts_end(restarts, member);
    if (restarts->n == LINKED_MAX) {
        restarts_end(restarts, restarts->ids[0]);
    }
    restarts->ids[restarts->n++] = member;
    return true;
}

void restarts_end(struct restarts *restarts, uint64_t member)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < restarts->n; i++) {
        if (restarts->ids[i] != member) {
            restarts->ids[kept++] = restarts->ids[i];
        }
    }
    restarts->n = kept;
}

bool restarts_has(const struct restarts *restarts, uint64_t member)
{
    for (unsigned i = 0; i < restarts->n; i++) {
        if (restarts->ids[i] == member) {
            return true;
        }
    }
    return false;
}
