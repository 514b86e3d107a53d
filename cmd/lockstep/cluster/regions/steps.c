#include "cmd/lockstep/cluster/regions/steps.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cmd/lockstep/clock.h"

#define POLL_MS 100

bool steps_look(const struct seeds *seeds, unsigned timeout_ms, struct cluster_view *view, struct regions *regions,
                char text[LEADER_REPLY_MAX])
{
    char error[CONNECTION_ERROR_MAX];

    cluster_view_free(view);
    if (!cluster_view_get(view, seeds, timeout_ms, error)) {
        snprintf(text, LEADER_REPLY_MAX, "%.280s", error);
        return false;
    }
    regions_of(view, regions);
    return true;
}

enum verdict steps_run(enum verdict (*step)(void *ctx), void *ctx, const char *text, unsigned wait_s)
{
    char told[JOB_TEXT_BYTES] = "";
    time_t until = time(NULL) + (time_t)wait_s;
    enum verdict result;

    while ((result = step(ctx)) == WAITS && time(NULL) <= until) {
        if (strcmp(text, told) != 0) {
            fprintf(stderr, "%s\n", text);
            snprintf(told, sizeof told, "%s", text);
            until = time(NULL) + (time_t)wait_s;
        }
        pause_ms(POLL_MS);
    }
    return result;
}
