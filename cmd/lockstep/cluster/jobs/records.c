#include "cmd/lockstep/cluster/jobs/records.h"

#include <stdio.h>

#include "base/error.h"
#include "cmd/lockstep/client/ask.h"
#include "cmd/topology/record.h"

static void add(struct job_records *records, const struct job *job)
{
    struct job *at = records->at, *end = at + records->n;

    while (at < end && (at->id < job->id || (at->id == job->id && at->request.kind < job->request.kind))) {
        at++;
    }
    if (at < end && at->id == job->id && at->request.kind == job->request.kind) {
        *at = job->version > at->version ? *job : *at;
    } else if (records->n < JOB_RECORDS_MAX) {
        memmove(at + 1, at, (size_t)(end - at) * sizeof *at);
        *at = *job;
        records->n++;
    }
}

static bool add_all(struct job_records *records, struct reply_cursor *reply, char error[CONNECTION_ERROR_MAX])
{
    struct reply_item item;
    struct job job;

    if (reply->at[0] != '*') {
        return error_format(error, CONNECTION_ERROR_MAX, "%.*s", (int)strcspn(reply->at + 1, "\r"), reply->at + 1);
    }
    while (reply_read(reply, &item)) {
        if (item.type != '$' || item.text == NULL) {
            continue;
        }
        if (job_record_read(&job, item.text, item.len)) {
            add(records, &job);
        } else {
            records->has_newer = true;
        }
    }
    return true;
}

bool job_records_get(struct job_records *records, const struct cluster_view *view, unsigned timeout_ms,
                     char error[CONNECTION_ERROR_MAX])
{
    struct ask ask = {.argc = 3, .argv = (const char *[]){"LOCKSTEP", "JOB", "LIST"}, .timeout_ms = timeout_ms};
    bool is_known = false;

    records->n = 0;
    records->has_newer = false;
    (void)snprintf(error, CONNECTION_ERROR_MAX, "no node answers");
    for (const struct cluster_node *node = view->nodes; node < view->nodes + view->n; node++) {
        if (!node->up || node->status.process == 0) { /* older versions have no jobs */
            is_known = is_known || node->up;
        } else if (ask_once(&ask, &node->member.address)) {
            is_known = add_all(records, &ask.reply, error) || is_known;
        } else {
            (void)snprintf(error, CONNECTION_ERROR_MAX, "%s", ask.error);
        }
    }
    ask_fini(&ask);
    return is_known;
}

bool job_records_find(const struct cluster_view *view, const struct job *like, struct job *found)
{
    static struct job_records records;
    char error[CONNECTION_ERROR_MAX];

    (void)job_records_get(&records, view, (unsigned)like->timeout_ms, error);
    for (unsigned i = records.n; i-- > 0;) {
        const struct job *job = &records.at[i];
        if (like->id != 0 ? job->id == like->id && job->request.kind == like->request.kind
                          : strcmp(job->token, like->token) == 0 ||
                                (job->state == JOB_RUNNING && job_has_request(job, &like->request))) {
            *found = *job;
            return true;
        }
    }
    return false;
}

const struct cluster_node *job_records_runner(const struct cluster_view *view, const struct job *job)
{
    static struct regions regions; /* too large for the stack */

    regions_of(view, &regions);
    for (const struct region_group *g = regions.groups; g < regions.groups + regions.n_groups; g++) {
        if (strcmp(g->state->cluster, job->cluster) == 0) {
            return cluster_view_node(view, g->leader);
        }
    }
    return regions.n_groups == 0 ? view->leader : NULL;
}
