#include "cmd/lockstepd/node/small_files/damage.h"

#include <stdio.h>
#include <string.h>

#include "consensus/env/data_dir.h"

#define NAME_BYTES 64u

static struct {
    uint64_t count;
    char last[NAME_BYTES];
    bool is_unrepaired; /* the repair of some file has failed; meanwhile further failures don't count */
} damage;

static void count(const char *dir, const char *name)
{
    const char *slash = strrchr(dir, '/'), *folder = slash != NULL ? slash + 1 : dir;
    const bool is_of_group = data_dir_group_number(folder) != 0;

    (void)snprintf(damage.last, sizeof damage.last, "%s%s%s", is_of_group ? folder : "", is_of_group ? "/" : "", name);
    damage.count++;
}

void small_files_report(struct log *log, const char *dir, const char *name, const char *what)
{
    count(dir, name);
    damage.is_unrepaired = false;
    log_printf(log, LOG_LEVEL_WARNING, "%s/%s %s. If this happens again, replace the disk", dir, name, what);
}

void small_files_report_failure(struct log *log, const char *dir, const char *name, int error)
{
    if (!damage.is_unrepaired) {
        count(dir, name);
    }
    damage.is_unrepaired = true;
    log_printf(log, LOG_LEVEL_ERROR, "%s/%s is damaged, and can't be restored: %s. Check the disk", dir, name,
               strerror(error));
}

uint64_t small_files_damaged(const char **last)
{
    *last = damage.last;
    return damage.count;
}
