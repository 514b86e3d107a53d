#include "cmd/lockstepd/node/limits/swap.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cmd/lockstepd/util/disk_work.h"
#include "cmd/lockstepd/util/io_thread.h"
#include "cmd/lockstepd/util/wall_clock.h"

/* Further blocks are on the heap. Windows keep their number far lower. */
#define BLOCKS_MAX 4096u
/* For so long after a failure, files are not counted on. */
#define ERROR_MS 10000u

struct block {
    void *address;
    size_t bytes;
};

static struct {
    pthread_mutex_t mutex;
    unsigned n;
    struct block list[BLOCKS_MAX];
    uint64_t awaited; /* the number of the file_order whose caller still waits, or 0 */
    void *made;       /* its block */
} blocks = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static struct io_thread files = IO_THREAD_INIT;

static _Thread_local struct {
    struct swap_config config;
    struct swap_stats stats;
    uint64_t orders;
    int error;
    uint64_t error_until_ms;
} own;

static void lock(void)
{
    (void)pthread_mutex_lock(&blocks.mutex);
}

static void unlock(void)
{
    (void)pthread_mutex_unlock(&blocks.mutex);
}

/* --- The thread that waits for the disk --------------------------------------------------------------------------- */

struct file_order {
    uint64_t number;
    size_t bytes;
    char dir[PATH_MAX];
};

/* The file's space is allocated first, or a full disk would end the process when it writes to a page. The first write
 * to each page may wait for the disk, so it is made here. Returns 0 or an errno. */
static int map_file(const char *dir, size_t bytes, void **address)
{
    const int fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    if (fd < 0) {
        return errno;
    }
    int error = posix_fallocate(fd, 0, (off_t)bytes);
    *address = error == 0 ? mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) : MAP_FAILED;
    if (error == 0 && *address == MAP_FAILED) {
        error = errno;
    }
    (void)close(fd);
    for (size_t at = 0; *address != MAP_FAILED && at < bytes; at += SWAP_ALIGNMENT) {
        ((volatile char *)*address)[at] = 0;
    }
    return error;
}

static int map_cb(const void *arg)
{
    const struct file_order *order = arg;
    void *address = NULL;
    const int error = map_file(order->dir, order->bytes, &address);

    if (error != 0) {
        return error;
    }
    lock();
    const bool is_taken = blocks.awaited == order->number && blocks.n < BLOCKS_MAX;
    if (is_taken) {
        blocks.list[blocks.n++] = (struct block){address, order->bytes};
        blocks.made = address;
    }
    unlock();
    if (!is_taken) {
        (void)munmap(address, order->bytes);
    }
    return is_taken ? 0 : ENOBUFS;
}

static int unmap_cb(const void *arg)
{
    const struct block *block = arg;

    return munmap(block->address, block->bytes) == 0 ? 0 : errno;
}

/* --- Blocks ------------------------------------------------------------------------------------------------------- */

void swap_start(const struct swap_config *config)
{
    struct statfs fs;

    own.config = *config;
    own.stats.is_in_memory = statfs(config->dir, &fs) == 0 && (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
    const int fd = open(config->dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd < 0 && (errno == EOPNOTSUPP || errno == EISDIR)) {
        own.error = EOPNOTSUPP;
        own.error_until_ms = UINT64_MAX;
    } else if (fd >= 0) {
        (void)close(fd);
    }
    (void)pthread_atfork(lock, unlock, unlock); /* a child frees memory, too */
}

void swap_stop(void)
{
    own.config = (struct swap_config){0};
}

struct swap_stats swap_stats(void)
{
    own.stats.bytes = 0;
    lock();
    for (unsigned i = 0; i < blocks.n; i++) {
        own.stats.bytes += blocks.list[i].bytes;
    }
    unlock();
    return own.stats;
}

const char *swap_why_blocked(uint64_t bytes)
{
    struct rlimit size;

    if (own.error != 0 && monotonic_ms() < own.error_until_ms) {
        return own.error == EOPNOTSUPP ? "its file system has no nameless files" : strerror(own.error);
    }
    if (getrlimit(RLIMIT_FSIZE, &size) == 0 && size.rlim_cur < bytes) {
        return "ulimit -f is too low";
    }
    const uint64_t space = disk_work_space(own.config.dir).free_bytes + swap_stats().bytes;
    return space < bytes ? "its disk has too little free space" : NULL;
}

void *swap_map(size_t bytes)
{
    const enum swap_need need = own.config.dir != NULL ? own.config.need(own.config.ctx, bytes) : SWAP_NEEDLESS;
    const unsigned wait_ms = need == SWAP_NEEDED ? UINT_MAX : IO_THREAD_WAIT_MS;

    if (need == SWAP_NEEDLESS || !io_thread_drain(&files, wait_ms)) {
        return NULL;
    }
    struct file_order order = {.number = ++own.orders, .bytes = bytes};
    (void)snprintf(order.dir, sizeof order.dir, "%s", own.config.dir);
    lock();
    blocks.awaited = order.number;
    unlock();
    const int error = io_thread_call(&files, map_cb, &order, sizeof order, wait_ms);
    lock();
    void *address = blocks.made;
    blocks.made = NULL;
    blocks.awaited = 0;
    unlock();
    if (error != 0 && error != EINPROGRESS && own.error_until_ms != UINT64_MAX) {
        own.error = error;
        own.error_until_ms = monotonic_ms() + ERROR_MS;
    }
    own.stats.blocks += address != NULL;
    return address;
}

bool swap_heap_has_capacity(size_t queued, size_t bytes)
{
    return own.config.has_capacity == NULL || own.config.has_capacity(own.config.ctx, queued, bytes);
}

static size_t find(const void *address, bool removes)
{
    size_t bytes = 0;

    lock();
    for (unsigned i = 0; i < blocks.n && bytes == 0; i++) {
        if (blocks.list[i].address == address) {
            bytes = blocks.list[i].bytes;
            blocks.list[i] = blocks.list[removes ? --blocks.n : i];
        }
    }
    unlock();
    return bytes;
}

size_t swap_bytes_of(const void *address)
{
    return find(address, false);
}

bool swap_unmap(void *address)
{
    const struct block block = {address, find(address, true)};

    if (block.bytes != 0 && io_thread_call(&files, unmap_cb, &block, sizeof block, 0) == ENOBUFS) {
        (void)unmap_cb(&block);
    }
    return block.bytes != 0;
}
