/* One check of the small files of a data directory and of its groups' folders: the files with mirrors (util/mirror.h),
 * the mark `state`, and `lock`. It repairs what it finds. The caller has locked the directory. Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_CHECK_H
#define LOCKSTEP_LOCKSTEPD_NODE_SMALL_FILES_CHECK_H

#include "cmd/lockstepd/config/log.h"
#include "cmd/lockstepd/util/mirror.h"
#include "consensus/env/data_dir.h"

enum small_files_round {
    /* Creates no mirrors: if the node refuses a file, a mirror of it would undo the operator's correction. */
    SMALL_FILES_AT_START,
    SMALL_FILES_FIRST, /* the node has accepted its files; those without a mirror get one */
    SMALL_FILES_LATER  /* now a missing mirror is damage */
};

struct small_files_finding {
    unsigned group; /* the number of the folder; 0: the data directory itself */
    const char *name;
    enum mirror_finding kind;
    int error; /* 0, or the errno with which the repair has failed */
};

struct small_files_check {
    const char *dir;
    enum small_files_round round;
    unsigned n; /* the number of findings */
    /* private */
    struct small_files_finding findings[(DATA_DIR_GROUPS_MAX + 1) * MIRRORED_FILES];
};

/* Runs the check. Any thread may call it. */
void small_files_check(struct small_files_check *check);
/* Logs and counts the findings (damage.h). Returns 0, or an errno if a damaged file could not be restored. Loop thread
 * only. */
int small_files_log(const struct small_files_check *check, struct log *log);
/* Removes all mirrors durably. Returns false and sets errno on failure. */
bool small_files_drop_mirrors(const char *dir);

#endif
