#include "cmd/lockstep/cluster/regions/steps.h"

#include <stdio.h>

#include "cmd/lockstep/cluster/jobs/follow.h"

bool steps_refresh(const struct seeds *seeds, unsigned timeout_ms, struct cluster_view *view, struct regions *regions,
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

struct steps {
    enum plan_result (*step)(void *ctx);
    void *ctx;
    const char *text;
    enum plan_result verdict;
    char told[JOB_TEXT_BYTES];
};

static enum follow_state step_cb(void *ctx)
{
    struct steps *s = ctx;

    s->verdict = s->step(s->ctx);
    return s->verdict != WAITS ? FOLLOW_DONE : follow_print(s->text, s->told, sizeof s->told);
}

enum plan_result steps_run(enum plan_result (*step)(void *ctx), void *ctx, const char *text, unsigned wait_s)
{
    struct steps s = {.step = step, .ctx = ctx, .text = text};

    (void)follow_run(step_cb, &s, wait_s + 1);
    return s.verdict;
}
