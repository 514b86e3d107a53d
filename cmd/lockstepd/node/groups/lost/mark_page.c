#include "cmd/lockstepd/node/groups/lost/mark_page.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

struct page_path {
    char text[64];
};

uint64_t mark_page_folder(const char *dir)
{
    struct stat folder;

    return stat(dir, &folder) == 0 ? (uint64_t)folder.st_dev << 40 ^ (uint64_t)folder.st_ino : 0;
}

static struct page_path path_of(const char *dir, uint64_t number)
{
    struct page_path path;

    (void)snprintf(path.text, sizeof path.text, "/dev/shm/lockstep-%016" PRIx64 "-%" PRIx64, number,
                   mark_page_folder(dir));
    return path;
}

/* Any user may create files in /dev/shm, so a page counts only if this user owns it. */
bool mark_page_read(const char *dir, uint64_t number, struct apply_mark *mark)
{
    const int fd = open(path_of(dir, number).text, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    struct apply_mark found;
    struct stat page;

    if (fd < 0) {
        return false;
    }
    const bool is_read =
        fstat(fd, &page) == 0 && page.st_uid == geteuid() && read(fd, &found, sizeof found) == (ssize_t)sizeof found;
    (void)close(fd);
    *mark = is_read ? found : *mark;
    return is_read;
}

/* A container gets a new /dev/shm at each start, except that Kubernetes keeps one for the whole pod. */
static bool outlives_process(void)
{
    const char *launcher = getenv("LOCKSTEP_LAUNCHER");

    return getenv("KUBERNETES_SERVICE_HOST") != NULL ||
           (getpid() != 1 && (launcher == NULL || strcmp(launcher, "container") != 0));
}

struct apply_mark *mark_page_new(const char *dir, uint64_t *number, const struct apply_mark *mark)
{
    if (!outlives_process() || getrandom(number, sizeof *number, 0) != (ssize_t)sizeof *number) {
        return NULL;
    }
    const int fd = open(path_of(dir, *number).text, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return NULL;
    }
    void *page = write(fd, mark, sizeof *mark) == (ssize_t)sizeof *mark
                     ? mmap(NULL, sizeof *mark, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
                     : MAP_FAILED;
    (void)close(fd);
    if (page == MAP_FAILED) {
        mark_page_remove(dir, *number);
    }
    return page != MAP_FAILED ? page : NULL;
}

void mark_page_remove(const char *dir, uint64_t number)
{
    (void)unlink(path_of(dir, number).text);
}
