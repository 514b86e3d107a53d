#include "cmd/lockstepd/node/limits/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

/* Further blocks are on the heap. Windows keep their number far lower. */
#define BLOCKS_MAX 4096u
/* For so long after a failure, such as on a full disk, files are not counted on. */
#define ERROR_S 10

static struct {
    pthread_mutex_t mutex;
    unsigned n;
    struct block {
        void *address;
        size_t bytes;
    } list[BLOCKS_MAX];
} blocks = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static _Thread_local struct {
    struct swap_config config;
    struct swap_stats stats;
    time_t error_until_s; /* 0: for good */
} own;

static time_t now_s(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec;
}

/* The file's space is allocated first, or a full disk would end the process when it writes to a page. */
static void *map_file(size_t bytes)
{
    const int fd = open(own.config.dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    const int error = fd < 0 ? errno : posix_fallocate(fd, 0, (off_t)bytes);
    void *address = error == 0 ? mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;

    own.stats.error = address != MAP_FAILED ? 0 : error != 0 ? error : errno;
    own.error_until_s = own.stats.error == EOPNOTSUPP || own.stats.error == ENODEV ? 0 : now_s() + ERROR_S;
    if (fd >= 0) {
        (void)close(fd);
    }
    return address != MAP_FAILED ? address : NULL;
}

void swap_start(const struct swap_config *config)
{
    struct statfs fs;

    own.config = *config;
    own.stats.is_in_memory = statfs(config->dir, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
    void *probe = map_file(SWAP_ALIGNMENT);
    if (probe != NULL) {
        (void)munmap(probe, SWAP_ALIGNMENT);
    }
}

void swap_stop(void)
{
    own.config = (struct swap_config){0};
}

struct swap_stats swap_stats(void)
{
    own.stats.error = own.error_until_s == 0 || now_s() < own.error_until_s ? own.stats.error : 0;
    own.stats.bytes = 0;
    (void)pthread_mutex_lock(&blocks.mutex);
    for (unsigned i = 0; i < blocks.n; i++) {
        own.stats.bytes += blocks.list[i].bytes;
    }
    (void)pthread_mutex_unlock(&blocks.mutex);
    return own.stats;
}

void *swap_map(size_t bytes)
{
    void *address = own.config.dir != NULL && own.config.is_wanted(own.config.ctx, bytes) ? map_file(bytes) : NULL;

    if (address == NULL) {
        return NULL;
    }
    (void)pthread_mutex_lock(&blocks.mutex);
    const bool is_listed = blocks.n < BLOCKS_MAX;
    if (is_listed) {
        blocks.list[blocks.n++] = (struct block){address, bytes};
    }
    (void)pthread_mutex_unlock(&blocks.mutex);
    if (!is_listed) {
        (void)munmap(address, bytes);
        return NULL;
    }
    own.stats.blocks++;
    return address;
}

static size_t find(const void *address, bool removes)
{
    size_t bytes = 0;

    (void)pthread_mutex_lock(&blocks.mutex);
    for (unsigned i = 0; i < blocks.n && bytes == 0; i++) {
        if (blocks.list[i].address == address) {
            bytes = blocks.list[i].bytes;
            blocks.list[i] = blocks.list[removes ? --blocks.n : i];
        }
    }
    (void)pthread_mutex_unlock(&blocks.mutex);
    return bytes;
}

size_t swap_bytes_of(const void *address)
{
    return find(address, false);
}

bool swap_unmap(void *address)
{
    const size_t bytes = find(address, true);

    if (bytes != 0) {
        (void)munmap(address, bytes);
    }
    return bytes != 0;
}
