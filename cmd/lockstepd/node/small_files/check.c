#include "cmd/lockstepd/node/small_files/check.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "cmd/lockstepd/node/groups/group_list.h"
#include "cmd/lockstepd/node/small_files/damage.h"
#include "cmd/lockstepd/node/small_files/lock_tag.h"
#include "cmd/lockstepd/util/small_file.h"

#define FOLDER_BYTES (PATH_MAX + DATA_DIR_NAME_BYTES + 1)

static const char mark_name[] = "state";

static void folder_of(const char *dir, unsigned group, char folder[FOLDER_BYTES])
{
    char name[DATA_DIR_NAME_BYTES];

    data_dir_group_name(group, name);
    (void)snprintf(folder, FOLDER_BYTES, "%s%s%s", dir, group != 0 ? "/" : "", group != 0 ? name : "");
}

static void add(struct small_files_check *check, struct small_files_finding finding)
{
    assert(check->n < sizeof check->findings / sizeof check->findings[0]);
    check->findings[check->n++] = finding;
}

static void check_folder(struct small_files_check *check, unsigned group)
{
    char folder[FOLDER_BYTES];

    folder_of(check->dir, group, folder);
    for (unsigned i = 0; i < MIRRORED_FILES; i++) {
        const struct mirrored_file *file = &mirrored_files[i];
        const struct mirror_rules rules = {.creates = check->round != SMALL_FILES_AT_START,
                                           .is_edit = file->may_be_edited ? group_list_is_edit : NULL};
        struct small_files_finding finding = {.group = group, .name = file->name};
        if (file->is_of_group == (group != 0)) {
            finding.kind = mirror_check(folder, file, &rules, &finding.error);
        }
        if (finding.kind != MIRROR_NO_FINDING &&
            (finding.kind != MIRROR_MISSING || check->round == SMALL_FILES_LATER)) {
            add(check, finding);
        }
    }
}

static void check_mark(struct small_files_check *check)
{
    mirror_evict(check->dir, mark_name);
    errno = 0;
    if (!data_dir_is_marked(check->dir) && errno != EMFILE && errno != ENFILE && errno != ENOMEM) {
        add(check, (struct small_files_finding){
                       .name = mark_name, .kind = MIRROR_FILE_DAMAGED, .error = data_dir_mark(check->dir)});
    }
}

/* Repair the file `lock`. If it was removed, this process's lock is invisible to others, so lock a new file, and keep
 * that descriptor open until exit. */
static void check_lock(struct small_files_check *check)
{
    char holder[DATA_DIR_NAME_BYTES];

    mirror_evict(check->dir, LOCK_TAG_FILE);
    if (!lock_tag_is_damaged(check->dir)) {
        return;
    }
    const bool is_locked =
        small_file_exists(check->dir, LOCK_TAG_FILE) || data_dir_lock(check->dir, DATA_DIR_WRITE, holder) >= 0;
    const int error = is_locked && lock_tag_set(check->dir) ? 0 : errno;
    if (error != ENOSPC && error != EDQUOT) { /* a full disk is not damage */
        add(check, (struct small_files_finding){.name = LOCK_TAG_FILE, .kind = MIRROR_FILE_DAMAGED, .error = error});
    }
}

void small_files_check(struct small_files_check *check)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const unsigned n = data_dir_groups(check->dir, numbers);

    check->n = 0;
    check_mark(check);
    if (check->round != SMALL_FILES_AT_START) {
        check_lock(check);
    }
    check_folder(check, 0);
    for (unsigned i = 0; i < n; i++) {
        check_folder(check, numbers[i]);
    }
}

static void log_finding(const struct small_files_finding *f, const char *folder, struct log *log)
{
    char mirror[NAME_MAX];

    (void)snprintf(mirror, sizeof mirror, MIRROR_PREFIX "%s", f->name);
    const char *name = f->kind == MIRROR_DAMAGED || f->kind == MIRROR_MISSING ? mirror : f->name;
    if (f->kind == MIRROR_FILE_EDITED) {
        log_printf(log, LOG_LEVEL_INFO, "%s/%s was changed by hand, and the change is accepted", folder, name);
    } else if (f->kind == MIRROR_NEWER) {
        log_printf(log, LOG_LEVEL_INFO, "a newer version wrote %s/%s: it is replaced", folder, mirror);
    } else if (f->kind == MIRROR_BOTH_LOST) {
        small_files_report(log, folder, name, "is missing, and its mirror was damaged: the node goes on without it");
    } else if (f->error != 0) {
        small_files_report_failure(log, folder, name, f->error);
    } else {
        small_files_report(log, folder, name, "was damaged or missing, and is restored");
    }
}

int small_files_log(const struct small_files_check *check, struct log *log)
{
    char folder[FOLDER_BYTES];
    int error = 0;

    for (unsigned i = 0; i < check->n; i++) {
        const struct small_files_finding *f = &check->findings[i];
        folder_of(check->dir, f->group, folder);
        log_finding(f, folder, log);
        error = f->kind == MIRROR_FILE_DAMAGED && f->error != 0 ? f->error : error;
    }
    return error;
}

bool small_files_drop_mirrors(const char *dir)
{
    unsigned numbers[DATA_DIR_GROUPS_MAX];
    const unsigned n = data_dir_groups(dir, numbers);
    char folder[FOLDER_BYTES];
    bool ok = mirror_drop_all(dir);

    for (unsigned i = 0; i < n && ok; i++) {
        folder_of(dir, numbers[i], folder);
        ok = mirror_drop_all(folder);
    }
    return ok;
}
