#include "cmd/lockstep/repository/audit.h"

#include <inttypes.h>
#include <string.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/repository/points.h"
#include "cmd/topology/report/object.h"

#define FILES_PER_REQUEST 1000u /* listing this many files of a directory is counted as one request */

/* One series on its way from the known catalog into the new one. */
struct walk {
    struct audit *audit;
    const struct series *known;
    struct listing *listing;
    size_t next;     /* the index of the next file in the listing */
    uint64_t n_good; /* files that were read */
    /* These are NULL for the series of restore points. */
    struct catalog_log *log;
    struct log_files *files;
    enum log_file kind;
};

static void note_once(char note[STORAGE_ERROR_MAX], const char *text)
{
    if (note[0] == '\0') {
        memcpy(note, text, STORAGE_ERROR_MAX);
    }
}

/* Notes that there were restore points up to this time. Older ones than the known catalog has were pruned. */
static void expect_points(const struct walk *w, uint64_t time_ms)
{
    const struct series *found = &w->audit->found.points;
    const uint64_t next_ms = found->n > 0      ? found->at[found->n - 1].end + 1
                             : w->known->n > 0 ? w->known->at[0].first
                                               : UINT64_MAX;

    if (w->log == NULL && time_ms >= next_ms) {
        catalog_add_points(&w->audit->found, (struct span){.first = next_ms, .last = time_ms, .end = time_ms});
    }
}

static bool read_batch(const struct walk *w, struct span *span)
{
    json_t *batch = points_read(w->audit->repository, span->first);

    if (batch == NULL) {
        return false;
    }
    expect_points(w, points_previous_ms(batch));
    *span = span_of_batch(batch, w->listing->at[w->next].stamp);
    json_decref(batch);
    return true;
}

static bool read_data(const struct walk *w, struct span *span)
{
    struct dataset dataset = {0};
    const bool ok = w->kind == LOG_FILE_BASE ? log_files_read_base(w->files, w->next, DATASET_BLOCKS, &dataset)
                                             : log_files_replay_file(w->files, w->next, &dataset, UINT64_MAX);

    span->end = ok ? dataset.meta.index : span->first;
    if (ok && w->kind == LOG_FILE_ENTRIES) {
        memcpy(span->key_id, w->audit->repository->key_id, sizeof span->key_id);
    }
    dataset_fini(&dataset);
    return ok;
}

/* Adds the span to the new catalog, which takes span.needs. */
static void add(const struct walk *w, struct span span)
{
    if (w->log != NULL) {
        catalog_add_files(w->log, w->kind, span);
    } else {
        catalog_add_points(&w->audit->found, span);
    }
}

/* Notes an unreadable file, and returns true if the audit can skip it. A data file may be in cold storage, or need
 * another key. A restore point can't be skipped, since pruning must know what all of them need. */
static bool skip_unreadable(const struct walk *w)
{
    struct audit *a = w->audit;

    if (a->repository->failure == STORAGE_KEY && !storage_encrypts()) {
        return storage_fail(a->repository, "files are missing or have changed since the service's last check. %s",
                            a->repository->error);
    }
    note_once(a->unreadable, a->repository->error);
    a->cost += 2;
    return w->log != NULL && storage_has(a->repository, REPOSITORY_MARKER);
}

/* True if the span adds no entries, as when a lost file was put back after they had been fetched again. A replay that
 * began with the shorter of the two files would end there. */
static bool is_duplicate(const struct walk *w, const struct span *span)
{
    const struct series *entries = w->log != NULL && w->kind == LOG_FILE_ENTRIES ? &w->log->entries : NULL;

    return entries != NULL && entries->n > 0 && !span->is_lost && span->end <= entries->at[entries->n - 1].end;
}

/* Deletes the current file. The walk continues with the file after it. */
static bool remove_duplicate(struct walk *w)
{
    char file[STORAGE_FILE_MAX];
    struct listed *at = &w->listing->at[w->next];
    const bool ok = storage_remove(w->audit->repository, log_files_file(w->files, w->kind, w->next, file));

    if (ok) {
        fprintf(stderr, "lockstep: deleted %s: the file before it has all its entries\n", file);
    }
    memmove(at, at + 1, (--w->listing->n - w->next) * sizeof *at);
    w->next--;
    return ok;
}

static bool read_up_to(struct walk *w, uint64_t key)
{
    struct storage *r = w->audit->repository;

    for (; w->next < w->listing->n && w->listing->at[w->next].key <= key; w->next++) {
        struct span span = span_of_file(&w->listing->at[w->next], w->listing->at[w->next].key);
        if (w->audit->until_ms != 0 && now_ms() > w->audit->until_ms) {
            return storage_fail(r, "too many files are new or changed since the service has checked them: wait for "
                                   "its next check, or add --verify");
        }
        span.is_lost = !(w->log != NULL ? read_data(w, &span) : read_batch(w, &span));
        w->n_good += !span.is_lost;
        if (w->audit->repairs && is_duplicate(w, &span)) {
            if (!remove_duplicate(w)) {
                return false;
            }
        } else if (!span.is_lost || r->failure == STORAGE_DAMAGED) {
            add(w, span);
        } else if (r->failure != STORAGE_ABSENT && !skip_unreadable(w)) {
            return false;
        }
    }
    return true;
}

/* Records that a file of the span is lost. The storage's error, unless it is empty, must be about such a file. */
static void note_loss(const struct walk *w, const struct span *span)
{
    struct storage *r = w->audit->repository;

    if (r->error[0] == '\0' && w->log == NULL) {
        (void)storage_fail(r, "a file in %s/" REPOSITORY_POINTS " is missing", r->name);
    } else if (r->error[0] == '\0') {
        (void)storage_fail(r, "%s/" REPOSITORY_LOGS "/%s lacks %s %" PRIu64, r->name, w->log->name.folder,
                           w->kind == LOG_FILE_BASE ? "the base backup up to entry" : "a file of the entries up to",
                           span->end);
    }
    note_once(w->audit->loss, r->error);
    if (w->log != NULL) {
        w->log->has_new_loss = true;
    }
}

/* Opens the span's first file, since a listing shows no encryption keys, permissions or cold storage. All its files
 * have one key, and lifecycle rules hit the first one first. For restore points, checks their files in the catalog. */
static bool is_usable(const struct walk *w, const struct span *span)
{
    if (w->log == NULL) {
        return catalog_can_restore(&w->audit->found, span->needs);
    }
    w->audit->cost += storage_is_remote(w->audit->repository);
    return w->next < w->listing->n && log_files_open(w->files, w->kind, w->next);
}

static bool check_span(struct walk *w, struct span span)
{
    struct audit *a = w->audit;

    if (!a->reads_all && !(a->reads_damaged && span.is_lost && span.needs == NULL) && span_matches(&span, w->listing) &&
        (span.is_lost || is_usable(w, &span))) {
        w->next = listing_up_to(w->listing, span.last);
        span.needs = json_deep_copy(span.needs);
        add(w, span);
        return true;
    }
    w->n_good = 0;
    a->repository->error[0] = '\0';
    if (!read_up_to(w, span.last)) {
        return false;
    }
    expect_points(w, span.end);
    if (!span.is_lost && w->n_good < span.count) {
        note_loss(w, &span);
    }
    return true;
}

static bool walk_series(struct walk w)
{
    bool ok = true;

    w.audit->cost += w.listing->n / FILES_PER_REQUEST * !storage_is_remote(w.audit->repository);
    w.next = listing_up_to(w.listing, w.audit->is_bounded && w.known->n > 0 ? w.known->at[0].first - 1 : 0);
    for (size_t i = 0; ok && i < w.known->n; i++) {
        ok = read_up_to(&w, w.known->at[i].first - 1) && check_span(&w, w.known->at[i]);
    }
    return ok && (w.audit->is_bounded || read_up_to(&w, UINT64_MAX));
}

/* Writes the file that names the current run again, if a lifecycle rule has deleted it by age. */
static void repair_runs(const struct audit *a, struct log_files *f)
{
    if (a->repairs && f->runs.n == 0 && f->entries.n > 0 && storage_has(a->repository, REPOSITORY_MARKER)) {
        (void)log_files_begin_run(f, f->entries.at[0].key); /* on failure, the next audit retries */
    }
}

static bool check_log(struct audit *a, size_t i)
{
    static const struct catalog_log unknown;
    struct walk w = {.audit = a, .log = &a->found.logs[i], .files = &a->files[i], .kind = LOG_FILE_BASE};
    const struct catalog_log *known = catalog_find(a->known, w.log->name.folder);

    known = known != NULL ? known : &unknown;
    w.files->denied = a->denied;
    w.known = &known->bases;
    w.listing = &w.files->bases;
    const bool ok = walk_series(w);
    repair_runs(a, w.files);
    w.kind = LOG_FILE_ENTRIES;
    w.known = &known->entries;
    w.listing = &w.files->entries;
    return ok && walk_series(w);
}

static bool read_name(struct audit *a, struct catalog_log *log)
{
    const struct catalog_log *known = catalog_find(a->known, log->name.folder);
    struct log_name name;
    uint64_t since_ms;

    if (log_name_read(a->repository, log->name.folder, &name, &since_ms)) {
        log->name = name;
        log->since_ms = since_ms;
    } else if (!log_files_is_loss(a->repository)) {
        return false;
    } else if (known != NULL && known->since_ms != 0) {
        log->name = known->name;
        log->since_ms = known->since_ms;
        if (a->repairs && storage_has(a->repository, REPOSITORY_MARKER)) {
            (void)log_name_write(a->repository, &log->name, log->since_ms); /* on failure, the next audit retries */
        }
    }
    return true;
}

/* Drops a log that has no files. A versioned bucket may keep listing a folder whose files are deleted. */
static bool drop_if_empty(struct audit *a, struct catalog_log *log)
{
    struct log_files files;
    const bool ok = log_files_init(&files, a->repository, log->name.folder);

    if (ok && files.bases.n == 0 && files.entries.n == 0) {
        catalog_remove_log(&a->found, log);
    }
    log_files_fini(&files);
    return ok;
}

/* Reads the names of all logs. Known logs whose folder is lost are kept: they still identify the repository's
 * cluster. */
bool audit_names(struct audit *a)
{
    json_t *folders = log_files_folders(a->repository);
    bool ok = folders != NULL;

    for (size_t i = 0; i < a->known->n_logs; i++) {
        (void)catalog_log(&a->found, a->known->logs[i].name.folder);
    }
    for (size_t i = 0; i < json_array_size(folders); i++) {
        (void)catalog_log(&a->found, json_string_value(json_array_get(folders, i)));
    }
    json_decref(folders);
    for (size_t n = a->found.n_logs; ok && n > 0; n--) {
        struct catalog_log *log = &a->found.logs[n - 1];
        ok = read_name(a, log) && (log->since_ms != 0 || drop_if_empty(a, log));
    }
    return ok;
}

/* The points are listed first: a writer stores them after the files that they need. */
static bool list_all(struct audit *a)
{
    const uint64_t requests = storage_requests(a->repository);
    bool ok = listing_of_times(&a->points, a->repository, REPOSITORY_POINTS) && audit_names(a);

    a->files = calloc(a->found.n_logs + 1, sizeof *a->files);
    ok = ok && (a->files != NULL || storage_fail(a->repository, "out of memory"));
    for (; ok && a->n_files < a->found.n_logs; a->n_files++) {
        ok = log_files_init(&a->files[a->n_files], a->repository, a->found.logs[a->n_files].name.folder);
    }
    a->cost = storage_requests(a->repository) - requests;
    return ok;
}

bool audit_run(struct audit *a)
{
    bool ok = list_all(a);

    for (size_t i = 0; ok && i < a->n_files; i++) {
        ok = check_log(a, i);
    }
    return ok && walk_series((struct walk){.audit = a, .known = &a->known->points, .listing = &a->points});
}

void audit_fini(struct audit *a)
{
    for (size_t i = 0; i < a->n_files; i++) {
        log_files_fini(&a->files[i]);
    }
    free(a->files);
    free(a->points.at);
    catalog_fini(&a->found);
}

json_t *audit_read_status(struct storage *r, struct catalog *catalog)
{
    json_t *status = storage_read_json(r, REPOSITORY_STATUS);
    const json_t *packed = json_object_get(status, "catalog");
    const bool is_sealed = packed != NULL || json_object_get(status, "checksum") != NULL;

    *catalog = (struct catalog){0};
    if (status != NULL && (!json_is_array(json_object_get(status, "problems")) ||
                           (is_sealed && !(repository_unseal(status) && catalog_unpack(catalog, packed))))) {
        (void)storage_fail_file(r, STORAGE_DAMAGED, REPOSITORY_STATUS, "it is damaged");
        json_decref(status);
        return NULL;
    }
    (void)json_object_del(status, "catalog");
    return status;
}

bool audit_write_status(struct storage *r, json_t *status, const struct repository_settings *settings,
                        const struct catalog *catalog)
{
    repository_describe(settings, status);
    catalog_describe(catalog, status);
    (void)json_object_set_new(status, "catalog", catalog_pack(catalog));
    return storage_write_json(r, REPOSITORY_STATUS, repository_seal(status));
}

uint64_t audit_newest_known(struct storage *r)
{
    json_t *status = storage_read_json(r, REPOSITORY_STATUS);
    const json_t *lost = json_object_get(status, "lost");
    const uint64_t good_ms = object_number(status, "newest_point_ms");
    const uint64_t lost_ms = object_number(json_array_get(lost, json_array_size(lost) - 1), "to_ms");

    json_decref(status);
    return good_ms > lost_ms ? good_ms : lost_ms;
}
