#include "cmd/lockstep/storage/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/storage/backend.h"

#define SCRATCH "lockstep-scratch"
#define LOCK "lock"

const char *scratch_location(const struct storage *s, char place[PATH_MAX])
{
    char here[PATH_MAX / 2];
    const bool is_relative = !storage_is_remote(s) && s->name[0] != '/' && getcwd(here, sizeof here) != NULL;

    (void)snprintf(place, PATH_MAX, "%s%s%s", is_relative ? here : "", is_relative ? "/" : "", s->name);
    /* Normalize the path by hand, since realpath fails if the location is gone. */
    for (char *at;
         !storage_is_remote(s) && ((at = strstr(place, "//")) != NULL || (at = strstr(place, "/./")) != NULL);) {
        const char *rest = strchr(at + 1, '/');
        memmove(at, rest, strlen(rest) + 1);
    }
    return place;
}

static int remove_cb(const char *path, const struct stat *st, int type, struct FTW *at)
{
    (void)st, (void)type;
    if (at->level != 1 || strcmp(path + at->base, LOCK) != 0) {
        (void)remove(path);
    }
    return 0;
}

/* Removes everything in `dir` except the lock file, so the lock's directory stays too. */
static void remove_tree(const char *dir)
{
    (void)nftw(dir, remove_cb, 4, FTW_DEPTH | FTW_PHYS);
}

static bool make(struct storage *s, const char *dir)
{
    return mkdir(dir, 0700) == 0 || errno == EEXIST || storage_fail(s, "can't create %s: %s", dir, strerror(errno));
}

/* Creates and locks `dir`. With `is_public`, another user could have created it first, so its owner is checked. */
static bool occupy(struct storage *s, const char *dir, bool is_public)
{
    char path[PATH_MAX];
    struct stat st;

    if (!make(s, dir)) {
        return false;
    }
    if (lstat(dir, &st) != 0 || !S_ISDIR(st.st_mode) || (is_public && st.st_uid != geteuid())) {
        return storage_fail(s, "%s is no directory of this user: remove it", dir);
    }
    (void)snprintf(path, sizeof path, "%s/" LOCK, dir);
    const int lock = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    /* Unlike flock, this lock is not inherited by children, which may outlive a killed writer for a moment. */
    if (lock < 0 || lockf(lock, F_TLOCK, 0) != 0) {
        return lock >= 0 && (errno == EAGAIN || errno == EACCES)
                   ? storage_fail(s, "another lockstep autobackup or archive writes to %s: stop that one first",
                                  s->name)
                   : storage_fail(s, "can't lock %s: %s", path, strerror(errno));
    }
    remove_tree(dir);
    return is_public || (storage_hand_over(s, dir) && storage_hand_over(s, path)) || storage_fail_errno(s, SCRATCH);
}

static void find_owner(struct storage *s, const char *model)
{
    struct stat st;

    if (geteuid() == 0 && model != NULL && lstat(storage_path(s, model), &st) == 0) {
        s->owner = st.st_uid;
        s->group = st.st_gid;
    }
}

bool scratch_prepare(struct storage *s, const char *model)
{
    const char *temporary = getenv("TMPDIR");
    char place[PATH_MAX];

    if (!storage_is_remote(s)) {
        (void)snprintf(s->staging, sizeof s->staging, "%s/" SCRATCH, s->name);
        memcpy(s->scratch, s->staging, sizeof s->scratch);
        find_owner(s, model);
        const bool ok = make(s, s->name) && occupy(s, s->staging, false);
        if (!ok || !storage_encrypts()) {
            return ok;
        }
    }
    const size_t len = strlen(scratch_location(s, place));
    (void)snprintf(s->scratch, sizeof s->scratch, "%.900s/" SCRATCH "-%016" PRIx64,
                   temporary != NULL && temporary[0] != '\0' ? temporary : "/var/tmp",
                   XXH3_64bits_withSeed(place, len, geteuid()));
    return occupy(s, s->scratch, true);
}

static const char *dir_of(const char *parent, pid_t child, char path[STORAGE_SCRATCH_MAX])
{
    (void)snprintf(path, STORAGE_SCRATCH_MAX, "%.990s/worker-%ld", parent, (long)child);
    return path;
}

bool scratch_inherit(struct storage *own, const struct storage *of_parent)
{
    own->owner = of_parent->owner;
    own->group = of_parent->group;
    return make(own, dir_of(of_parent->scratch, getpid(), own->scratch)) &&
           (of_parent->staging[0] == '\0' || make(own, dir_of(of_parent->staging, getpid(), own->staging)));
}

void scratch_remove(const struct storage *s, pid_t child)
{
    char path[STORAGE_SCRATCH_MAX];

    remove_tree(dir_of(s->scratch, child, path));
    if (s->staging[0] != '\0') {
        remove_tree(dir_of(s->staging, child, path));
    }
}
