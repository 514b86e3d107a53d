#include "cmd/lockstep/autobackup/cleanup.h"

#include "cmd/files/point.h"
#include "cmd/lockstep/command.h"
#include "cmd/lockstep/format.h"
#include "cmd/lockstep/repository/prune.h"
#include "cmd/lockstep/storage/claim.h"
#include "cmd/lockstep/storage/scratch.h"
#include "cmd/topology/report/object.h"

struct cleanup {
    const struct cleanup_options *options;
    struct storage repository;
    struct repository_settings settings;
    struct claim lease;
    json_t *status; /* NULL if the stored status is lost */
    struct catalog known;
    struct audit audit;
    struct prune prune;
    json_t *files;
};

static bool begin(struct cleanup *c, const char *name)
{
    const struct cleanup_options *o = c->options;
    struct storage *r = &c->repository;

    if (!repository_open(r, name) ||
        !(o->is_dry || (scratch_prepare(r, REPOSITORY_LOGS) && claim_lease(&c->lease, r, CLAIM_RENEW_MS_MAX))) ||
        repository_examine(r, &c->settings) < REPOSITORY_UNMARKED) {
        return false;
    }
    c->settings.keep = o->keep != 0 && o->history == NULL ? o->keep : c->settings.keep;
    if (c->settings.keep == 0 && o->history == NULL) {
        return storage_fail(r, "%s has no recorded retention: give --keep", r->name);
    }
    c->status = audit_read_status(r, &c->known);
    return (c->status != NULL || log_files_is_loss(r)) && audit_run(&c->audit);
}

static bool publish(struct cleanup *c)
{
    return c->options->is_dry || (repository_save(&c->repository, &c->settings) &&
                                  (c->status == NULL || audit_write_status(&c->repository, json_deep_copy(c->status),
                                                                           &c->settings, &c->audit.found)));
}

static void file_cb(void *ctx, const char *file)
{
    struct cleanup *c = ctx;

    (void)json_array_append_new(c->files, json_string(file));
    if (!c->options->json) {
        printf("%s %s\n", c->options->is_dry ? "would delete" : "deleted", file);
    }
}

/* Publishes the new status, then deletes. If publishing fails, as on a full storage, it is retried afterwards. */
static bool delete_files(struct cleanup *c)
{
    const char *history = c->options->history;

    if (!(history != NULL ? prune_plan_forget(&c->prune, history) : prune_plan(&c->prune, c->settings.keep))) {
        return c->repository.failure == STORAGE_DAMAGED &&
               storage_fail(&c->repository, "%s. Add --verify", c->repository.error);
    }
    const bool is_published = publish(c);
    return prune_run(&c->prune) && (is_published || publish(c));
}

static void print_result(const struct cleanup *c)
{
    json_t *result =
        json_pack("{s:b, s:O, s:b}", "dry_run", c->options->is_dry, "files", c->files, "pinned", c->prune.is_pinned);
    char oldest[40];

    catalog_describe(&c->audit.found, result);
    if (c->options->json) {
        json_print(result);
        return;
    }
    point_format_time(oldest, object_number(result, "oldest_point_ms"));
    printf("%zu files; oldest restore point afterwards: %s\n", json_array_size(c->files),
           object_number(result, "oldest_point_ms") != 0 ? oldest : "none");
    json_decref(result);
}

int cleanup_run(const char *repository, const struct cleanup_options *options)
{
    struct cleanup c = {.options = options, .files = json_array()};

    c.audit = (struct audit){
        .repository = &c.repository, .known = &c.known, .reads_all = options->verifies, .repairs = !options->is_dry};
    c.prune = (struct prune){.audit = &c.audit, .is_dry = options->is_dry, .each = file_cb, .ctx = &c};
    bool ok = begin(&c, repository) && delete_files(&c);
    if (ok) {
        print_result(&c);
        ok = options->is_dry || !c.prune.is_pinned ||
             storage_fail(&c.repository, "a running restore keeps older files: prune again after it");
    }
    if (c.audit.loss[0] != '\0') {
        fprintf(stderr, "lockstep autobackup: warning: files are lost: %s\n", c.audit.loss);
    }
    if (!ok) {
        fprintf(stderr, "lockstep autobackup: %s\n", c.repository.error);
    }
    prune_fini(&c.prune);
    audit_fini(&c.audit);
    catalog_fini(&c.known);
    json_decref(c.status);
    json_decref(c.files);
    claim_release(&c.lease);
    storage_fini(&c.repository);
    return ok ? EXIT_OK : EXIT_FAILED;
}
