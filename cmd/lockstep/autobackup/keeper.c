/* Keeps the service's catalog up to date. Notes from the workers extend it, and from time to time an audit replaces it.
 * The notes that arrive during an audit are applied again to its result. The same worker then prunes, after the status
 * has stopped offering what it deletes. */
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/repository/prune.h"
#include "cmd/topology/report/object.h"

#define RETRY_MS_MAX 900000u
#define UPLOADS_PER_AUDIT_MIN 6u
#define AUDIT_MS_MIN 1000u
/* Reading a repository without a catalog can take hours. After this time, a new base backup lets points resume. */
#define BACKUPS_WAIT_MS 60000u
#define POLL_MS 5u

/* Applies a note to the catalog. Takes ownership of note->span.needs. */
static void apply(struct catalog *catalog, const struct note *note)
{
    if (note->kind == NOTE_POINTS) {
        catalog_add_points(catalog, note->span);
        return;
    }
    struct catalog_log *log = catalog_log(catalog, note->name.folder);
    if (note->kind == NOTE_NAME) {
        log->name = note->name;
        log->since_ms = note->since_ms;
    } else if (note->kind == NOTE_DOUBT) {
        catalog_doubt(log, note->span.first, note->span.end);
    } else if (note->kind != NOTE_RESUMED) {
        catalog_add_files(log, note->kind == NOTE_BASE ? LOG_FILE_BASE : LOG_FILE_ENTRIES, note->span);
    }
}

void keeper_note(struct service *s, const struct note *note)
{
    struct keeper *k = &s->keeper;
    struct note *notes = k->is_auditing ? realloc(k->notes, (k->n_notes + 1) * sizeof *notes) : NULL;

    if (notes != NULL) {
        k->notes = notes;
        notes[k->n_notes] = *note;
        notes[k->n_notes++].span.needs = json_deep_copy(note->span.needs);
    } else if (k->is_auditing) {
        keeper_stop(s);
    }
    apply(&s->catalog, note);
}

/* Ends an audit. The notes that arrived during it are applied to `catalog`, or dropped if that is NULL. */
static void end_audit(struct keeper *k, struct catalog *catalog)
{
    for (size_t i = 0; i < k->n_notes; i++) {
        if (catalog != NULL) {
            apply(catalog, &k->notes[i]);
        } else {
            json_decref(k->notes[i].span.needs);
        }
    }
    free(k->notes);
    k->notes = NULL;
    k->n_notes = 0;
    k->is_auditing = false;
}

void keeper_stop(struct service *s)
{
    worker_kill(&s->keeper.worker, &s->repository);
    end_audit(&s->keeper, NULL);
    s->keeper.report_bytes = 0;
    s->keeper.due_ms = 0;
}

/* --- In the worker --- */

/* The worker's task. It holds copies, because the service changes the originals in shared memory. */
struct keeper_task {
    struct keeper *keeper;
    struct catalog known;
    uint32_t keep; /* the number of backups to keep, or 0 if the worker does not prune */
    bool is_first, reads_all;
};

static bool send_report(struct keeper *k, const struct audit *a)
{
    json_t *report = json_pack("{s:o, s:I, s:o, s:o}", "catalog", catalog_pack(&a->found), "cost", (json_int_t)a->cost,
                               "loss", json_from_text(a->loss), "unreadable", json_from_text(a->unreadable));
    const size_t bytes = json_dumpb(report, k->report, sizeof k->report, JSON_COMPACT);

    json_decref(report);
    if (bytes == 0 || bytes > sizeof k->report) {
        return storage_fail(a->repository, "the catalog is too large: lower --keep");
    }
    k->report_bytes = bytes;
    while (k->report_bytes != 0) {
        pause_ms(POLL_MS);
    }
    return true;
}

static bool keep_task(struct storage *r, void *ctx)
{
    const struct keeper_task *task = ctx;
    struct audit audit = {.repository = r,
                          .known = &task->known,
                          .reads_all = task->reads_all,
                          .reads_damaged = task->is_first,
                          .repairs = true};
    struct prune prune = {.audit = &audit};
    bool ok = audit_run(&audit);

    if (ok) {
        const bool is_planned = prune_plan(&prune, task->keep);
        ok = send_report(task->keeper, &audit) && is_planned && prune_run(&prune);
    }
    prune_fini(&prune);
    audit_fini(&audit);
    return ok;
}

/* --- In the service --- */

static void note_losses(struct service *s, const char *loss)
{
    if (loss[0] != '\0') {
        (void)snprintf(s->keeper.loss, sizeof s->keeper.loss, "%s", loss);
        report_event(s, "warning", "files are lost: %s", loss);
    }
    for (size_t i = 0; i < s->catalog.n_logs; i++) {
        struct stream *stream = streams_find(s, s->catalog.logs[i].name.folder);
        if (stream != NULL && s->catalog.logs[i].has_new_loss) {
            stream->has_loss = true;
        }
    }
}

/* Audits become rarer as listings grow, so that they make no more requests than the uploads in between. */
static void schedule_audit(struct service *s, uint64_t cost)
{
    const uint64_t uploads = cost / (s->catalog.n_logs + 1);
    const uint64_t wait_ms = s->options.upload_ms * (uploads > UPLOADS_PER_AUDIT_MIN ? uploads : UPLOADS_PER_AUDIT_MIN);

    if (s->keeper.due_ms != 0 && !s->options.once) {
        s->keeper.due_ms = now_ms() + (wait_ms > AUDIT_MS_MIN ? wait_ms : AUDIT_MS_MIN);
    }
}

static void publish_report(struct service *s)
{
    struct keeper *k = &s->keeper;
    json_t *report = json_loadb(k->report, k->report_bytes, 0, NULL);
    struct catalog found;

    if (catalog_unpack(&found, json_object_get(report, "catalog"))) {
        end_audit(k, &found);
        catalog_fini(&s->catalog);
        s->catalog = found;
        k->has_audited = true;
        note_losses(s, object_text(report, "loss"));
        schedule_audit(s, object_number(report, "cost"));
        (void)snprintf(s->problems[PROBLEM_UNREADABLE], STORAGE_ERROR_MAX, "%s", object_text(report, "unreadable"));
        s->status_at_ms = 0;
        (void)report_update(s, true);
        k->report_bytes = 0;
    } else {
        keeper_stop(s);
    }
    json_decref(report);
}

/* Saves the repository's settings if they have changed. This also rewrites a lost marker, unless the location has been
 * emptied. */
static void save_settings(struct service *s)
{
    struct repository_settings stored, *own = &s->settings;

    own->keep = s->options.keep != 0 ? s->options.keep : own->keep;
    own->is_encrypted = storage_encrypts();
    own->has_histories = own->has_histories || own->is_encrypted;
    for (size_t i = 0; i < s->catalog.n_logs; i++) {
        own->has_histories = own->has_histories || s->catalog.logs[i].name.history != 0;
    }
    const enum repository_state state = repository_examine(&s->repository, &stored);
    const bool is_saved = state == REPOSITORY_INTACT && stored.keep == own->keep &&
                          stored.is_encrypted == own->is_encrypted && stored.has_histories == own->has_histories;
    const bool may_save = state >= (s->takes_remains ? REPOSITORY_REMAINS : REPOSITORY_UNMARKED);
    const bool ok = is_saved || (may_save && repository_save(&s->repository, own));
    s->takes_remains = s->takes_remains && !ok;
    (void)snprintf(s->problems[PROBLEM_SETTINGS], STORAGE_ERROR_MAX, "%s", ok ? "" : s->repository.error);
}

static void start(struct service *s)
{
    struct keeper *k = &s->keeper;

    k->prunes = s->is_confirmed;
    if (k->prunes) {
        save_settings(s);
    }
    struct keeper_task task = {.keeper = k,
                               .known = s->catalog,
                               .keep = k->prunes ? s->settings.keep : 0,
                               .is_first = !k->has_audited,
                               .reads_all = s->options.verifies && !k->has_audited};
    k->due_ms = UINT64_MAX;
    k->begun_ms = now_ms();
    worker_start(&k->worker, &s->repository, keep_task, &task);
    k->is_auditing = k->worker.pid != 0;
}

bool keeper_tick(struct service *s, bool may_start)
{
    struct keeper *k = &s->keeper;
    const bool has_ended = worker_reap(&k->worker, &s->repository, RETRY_MS_MAX);

    if (k->report_bytes != 0) {
        publish_report(s);
    }
    if (has_ended) {
        end_audit(k, NULL);
        if (s->problems[PROBLEM_SETTINGS][0] != '\0') { /* pruning may have freed space */
            save_settings(s);
        }
    }
    if (may_start && worker_may_start(&k->worker) &&
        (now_ms() >= k->due_ms || k->worker.failures > 0 || k->prunes != s->is_confirmed)) {
        start(s);
    }
    return k->worker.pid != 0 && (s->options.once || now_ms() < k->begun_ms + BACKUPS_WAIT_MS);
}
