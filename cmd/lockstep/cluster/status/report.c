#include "cmd/lockstep/cluster/status/report.h"

#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/cluster/status/health.h"
#include "cmd/lockstep/cluster/status/twins.h"
#include "cmd/lockstep/cluster/status/warnings.h"
#include "cmd/topology/report/object.h"

/* Reports a problem if the nodes are outside their cluster although their shard owns slots. Such a shard has lost its
 * data and its name, and would look like a healthy unsharded cluster. A shard that waits to be added has the same
 * warning, but no slots. */
static void outside_check(const struct status_report *report, unsigned timeout_ms)
{
    struct shard_asker asker = {.timeout_ms = timeout_ms};

    if (report->cluster_status->list == NULL && warnings_have(report->warnings, "shard-outside")) {
        cluster_view_seeds(&report->cluster_status->own->view, &asker.seeds);
        json_decref(shard_ask(&asker, (const char *[]){"SELF"}, 1));
        if (answer_of(asker.error).kind == ANSWER_SHARD_HOLDS_SLOTS) {
            (void)json_array_append_new(report->problems, json_string(leader_reason(asker.error)));
        }
    }
}

struct status_report status_report_make(const struct cluster_status *cluster_status, const struct seeds *seeds,
                                        unsigned timeout_ms)
{
    json_t *twins = twins_find(cluster_status, seeds, timeout_ms);
    const struct status_report report = {.cluster_status = cluster_status,
                                         .problems = twins != NULL ? health_problems(cluster_status) : NULL,
                                         .warnings = warnings_fetch(cluster_status, timeout_ms),
                                         .has_twin = twins == NULL || json_array_size(twins) > 0};

    (void)json_array_extend(report.problems, twins);
    json_decref(twins);
    for (size_t i = 0; i < json_array_size(report.warnings); i++) {
        const json_t *warning = json_array_get(report.warnings, i);
        if (object_flag(warning, "violation")) {
            (void)json_array_append_new(report.problems, json_string(object_text(warning, "title")));
        }
    }
    outside_check(&report, timeout_ms);
    return report;
}

void status_report_free(const struct status_report *report)
{
    json_decref(report->problems);
    json_decref(report->warnings);
}
