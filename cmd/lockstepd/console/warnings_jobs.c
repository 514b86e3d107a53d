/* Warnings of jobs that make no progress. They name no prefix, because readers without a password may see them. */
#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/control/jobs/table.h"

void finder_check_jobs(struct finder *f)
{
    for (struct job_cursor at = {0}; f->facts->jobs != NULL && job_table_next(f->facts->jobs, &at);) {
        const struct job *job = at.job;
        if (job->state != JOB_RUNNING || job->reason == JOB_AWAITS_KEYS ||
            f->facts->now_s < job->progress_s + JOB_STALLED_S) {
            continue;
        }
        struct warning *w = add(f, WARNING_NORMAL, "job-waits", 0);
        title(w, "Job %s (%s) has been waiting for %s.", NODE_NAME(job->id, f->facts->shard),
              job_kinds[job->request.kind], span_of(f->facts->now_s - job->progress_s).text);
        explain(w, "Reason: %s%s.", job->text[0] != '\0' ? job->text : "no leader has run it yet", job->advice);
        step(w, "The job continues by itself when the reason is gone. Follow it.", NULL, "lockstep job wait %s %s",
             NODE_NAME(job->id, f->facts->shard), f->addresses);
    }
}
