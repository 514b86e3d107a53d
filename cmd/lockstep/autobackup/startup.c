/* Opens or creates the repository, takes its lease, and reads where the last service has ended. */
#include "cmd/lockstep/autobackup/notice.h"
#include "cmd/lockstep/autobackup/service.h"
#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/repository/audit.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/lockstep/storage/scratch.h"

#define LOOKUP_RETRY_MS 500u

/* True if a new repository may be created. An empty location may be an unmounted volume, so this asks the cluster
 * whether it has had a repository there. */
static bool may_create(struct service *s)
{
    const struct service_options *o = &s->options;
    const uint64_t until_ms = o->once ? now_ms() + (uint64_t)SERVICE_ONCE_TIMEOUTS * o->timeout_ms : UINT64_MAX;
    char error[CONNECTION_ERROR_MAX], place[PATH_MAX];

    for (unsigned attempts = 0; !o->begins_anew; attempts++) {
        const enum notice_lookup_result memory =
            notice_lookup(&o->seeds, o->timeout_ms, scratch_location(&s->repository, place), error);
        if (memory != NOTICE_UNANSWERED) {
            return memory == NOTICE_NONE ||
                   storage_fail(&s->repository,
                                "the cluster has had a repository in %s, which is empty now. Mount its "
                                "volume, or bring its files back. To begin a new repository there, run the command "
                                "once with --new, as the service's user",
                                place);
        }
        if (now_ms() > until_ms) {
            return storage_fail(&s->repository, "%s", error);
        }
        if (attempts == 0) {
            report_event(s, "problem",
                         "waiting for the first shard, which knows whether this empty place has had a repository "
                         "(--new does not ask): %s",
                         error);
        }
        pause_ms(LOOKUP_RETRY_MS);
    }
    return true;
}

/* Examines the location and takes its lease. Nothing is written before the examination, and only what is read under the
 * lease is trusted. If there are base backups, the settings stay unchanged until they are known to be of this cluster
 * (keeper.c). */
static bool occupy(struct service *s)
{
    struct storage *r = &s->repository;
    enum repository_state state =
        storage_init(r, s->options.repository) ? repository_examine(r, &s->settings) : REPOSITORY_FAILED;
    const bool creates =
        state == REPOSITORY_EMPTY ? may_create(s) : state != REPOSITORY_FAILED && s->options.begins_anew;

    if (!(creates || state >= REPOSITORY_UNMARKED) || !scratch_prepare(r, REPOSITORY_LOGS) ||
        !claim_lease(&s->lease, r, s->options.upload_ms)) {
        return false;
    }
    state = repository_examine(r, &s->settings);
    s->has_settings = state != REPOSITORY_UNMARKED && state != REPOSITORY_REMAINS;
    s->takes_remains = creates && state == REPOSITORY_REMAINS;
    if (state >= REPOSITORY_UNMARKED || s->takes_remains) {
        return !s->settings.is_encrypted || storage_encrypts() ||
               storage_fail(r, "%s is encrypted: give --encryption-key-file", r->name);
    }
    s->settings.keep = s->options.keep != 0 ? s->options.keep : s->settings.keep;
    s->settings.is_encrypted = s->settings.is_encrypted || storage_encrypts();
    return creates && state != REPOSITORY_FAILED && repository_save(r, &s->settings);
}

/* The first audit follows in the background. The names of the logs are needed at once, to recognise the cluster. */
static bool read_catalog(struct service *s)
{
    struct audit audit = {.repository = &s->repository, .known = &s->catalog};
    json_t *status = audit_read_status(&s->repository, &s->catalog);
    const bool ok = (status != NULL || log_files_is_loss(&s->repository)) && audit_names(&audit);

    for (size_t i = 0; ok && i < audit.found.n_logs; i++) {
        const struct catalog_log *log = &audit.found.logs[i];
        keeper_note(s, &(struct note){.kind = NOTE_NAME, .name = log->name, .since_ms = log->since_ms});
    }
    s->has_settings = s->has_settings || status != NULL;
    rehearsal_schedule_resume(s, status);
    json_decref(status);
    audit_fini(&audit);
    return ok;
}

/* True if `file` matches the configured encryption key. An unreadable file may be encrypted, so it passes only if the
 * repository has its settings, or the service encrypts. */
static bool fits_key(struct service *s, const char *file)
{
    struct storage *r = &s->repository;

    if (storage_check_key(r, file)) {
        s->settings.is_encrypted = s->settings.is_encrypted || r->key_id[0] != '\0';
        return true;
    }
    return r->failure != STORAGE_KEY &&
           (s->has_settings || storage_encrypts() ||
            storage_fail(r,
                         "the settings are lost, and only a base backup can show whether the repository is encrypted. "
                         "Make it readable, give --encryption-key-file, or use an empty place: %s",
                         r->error));
}

/* True if the configured key matches the existing base backups. Otherwise a restore would need old and new files that
 * are encrypted differently. This checks the files, since the settings may be lost. */
static bool has_keys(struct service *s)
{
    const struct span *newest = catalog_newest(&s->catalog);
    char file[STORAGE_FILE_MAX];
    bool ok = true;

    for (size_t i = 0; ok && i < s->catalog.n_logs; i++) {
        const char *folder = s->catalog.logs[i].name.folder;
        struct log_files files;
        if (newest == NULL || json_object_get(newest->needs, folder) != NULL) {
            ok = log_files_init(&files, &s->repository, folder) &&
                 (files.bases.n == 0 || fits_key(s, log_files_file(&files, LOG_FILE_BASE, files.bases.n - 1, file)));
            log_files_fini(&files);
        }
    }
    return ok;
}

bool startup_run(struct service *s)
{
    struct storage *r = &s->repository;
    struct listing backups = {0}, points = {0};
    const bool ok = occupy(s) && read_catalog(s) && has_keys(s) && listing_of_times(&backups, r, REPOSITORY_BACKUPS) &&
                    listing_of_times(&points, r, REPOSITORY_POINTS);
    /* A damaged batch must not prevent new ones. */
    json_t *batch = ok && points.n > 0 ? points_read(r, listing_last(&points)) : NULL;
    const uint64_t listed_ms = batch != NULL ? points_time_ms(batch, points_count(batch) - 1) : listing_last(&points);
    const uint64_t known_ms = s->catalog.points.n > 0 ? s->catalog.points.at[s->catalog.points.n - 1].end : 0;

    s->backup_ms = listing_last(&backups);
    s->taken_point_ms = s->newest_point_ms = listed_ms > known_ms ? listed_ms : known_ms;
    s->awaits_point = listing_last(&points) <= s->backup_ms;
    if (ok && s->options.keep == 0 && s->settings.keep == 0) {
        s->options.keep = backups.n <= REPOSITORY_KEEP_DEFAULT ? REPOSITORY_KEEP_DEFAULT : 0;
        if (s->options.keep == 0) {
            report_event(
                s, "warning",
                "the repository has %zu backups, and no recorded retention: nothing is pruned until you give --keep",
                backups.n);
        }
    }
    json_decref(batch);
    free(backups.at);
    free(points.at);
    return ok;
}
