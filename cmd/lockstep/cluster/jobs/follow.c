#include "cmd/lockstep/cluster/jobs/follow.h"

#include <stdio.h>
#include <string.h>

#include "cmd/lockstep/clock.h"

#define POLL_MS_MIN 50u
#define POLL_MS_MAX 500u

enum follow_state follow_run(enum follow_state (*poll)(void *ctx), void *ctx, unsigned wait_s)
{
    uint64_t advanced_ms = now_ms();

    for (unsigned poll_ms = POLL_MS_MIN;; poll_ms += poll_ms < POLL_MS_MAX) {
        const enum follow_state state = poll(ctx);
        if (state == FOLLOW_ADVANCES) {
            advanced_ms = now_ms();
        } else if (state != FOLLOW_WAITS || now_ms() - advanced_ms >= wait_s * UINT64_C(1000)) {
            return state;
        }
        pause_ms(poll_ms);
    }
}

enum follow_state follow_print(const char *text, char *last, size_t size)
{
    if (text[0] == '\0' || strncmp(text, last, size - 1) == 0) {
        return FOLLOW_WAITS;
    }
    fprintf(stderr, "%s\n", text);
    (void)snprintf(last, size, "%s", text);
    return FOLLOW_ADVANCES;
}
