/* Warnings of old backups. They name no repository, because readers without a password may see them. */
#include "cmd/lockstepd/console/finder.h"
#include "cmd/lockstepd/node/backups/repositories.h"

#define BACKUP_DAYS 7u

static void check_last_backup(struct finder *f)
{
    const uint64_t at_s = f->facts->backup_s, now_s = f->facts->now_s;

    if (at_s == 0 || now_s < at_s + BACKUP_DAYS * (uint64_t)DAY_S) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "backup", 0);
    title(w, "The last backup%s is %s old.", of_group(f->facts, NULL).text, span_of(now_s - at_s).text);
    explain(w, "The nodes protect the data from failures, but not from a mistaken FLUSHALL.");
    step(w, "Take one now.", NULL, "lockstep backup FILE %s", f->addresses);
}

/* A node without a leader may be partitioned, and miss the backup notices. */
static void check_restore_point(struct finder *f)
{
    const struct known_repository *r = f->facts->repository;
    const uint64_t now_ms = f->facts->now_s * 1000, age_ms_max = f->facts->restore_point_age_ms_max;

    if (r == NULL || f->facts->groups[0].leader == 0 ||
        (r->point_ms != 0 && (age_ms_max == 0 || now_ms <= r->point_ms + age_ms_max))) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "restore-point", 0);
    if (r->point_ms == 0) {
        title(w, "No restore point is left.");
        explain(w, "The backup service has reported that nothing in its repository can be restored.");
    } else {
        title(w, "The newest restore point is %s old.", span_of(f->facts->now_s - r->point_ms / 1000).text);
        explain(w, "The next one was due after %s. A restore would lose all writes since that point.",
                span_of((age_ms_max + 999) / 1000).text);
    }
    step(w, "Start the backup service (lockstep autobackup). If it runs, its log says why it stores nothing.", NULL,
         NULL);
    step(w, "See where the repositories are.", NULL, "lockstep cli %s LOCKSTEP SNAPSHOT REPOSITORIES", f->addresses);
    step(w, "Only if a repository is retired: make the cluster forget it.", NULL,
         "lockstep cli %s LOCKSTEP SNAPSHOT FORGET PLACE", f->addresses);
}

static void check_rehearsal(struct finder *f)
{
    const uint64_t deadline_ms = f->facts->rehearsal_deadline_ms, good_s = f->facts->rehearsal_s,
                   now_s = f->facts->now_s;

    if (deadline_ms == 0 || now_s * 1000 <= deadline_ms || f->facts->groups[0].leader == 0) {
        return;
    }
    struct warning *w = add(f, WARNING_NORMAL, "rehearsal", 0);
    title(w, "The rehearsal of a restore %s.",
          deadline_ms == REPOSITORIES_REHEARSAL_FAILED ? "has failed" : "is overdue");
    if (good_s == 0) {
        explain(w, "None has succeeded so far, so the backups may be of no use.");
    } else {
        explain(w, "The last good one is %s old. Later backups may be of no use.",
                span_of(now_s > good_s ? now_s - good_s : 0).text);
    }
    step(w, "See the cause.", NULL, "lockstep autobackup REPOSITORY --status");
    step(w, "See where the repositories are.", NULL, "lockstep cli %s LOCKSTEP SNAPSHOT REPOSITORIES", f->addresses);
}

void finder_check_backups(struct finder *f)
{
    check_last_backup(f);
    check_restore_point(f);
    check_rehearsal(f);
}
