#include "cmd/files/scratch_file.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "cmd/files/file_system.h"

#define NAME_PREFIX "lockstep-tier-"
#define NAME_DIGITS 16u
/* The most segments that one shrink frees. Freeing much space at once stalls the disk. */
#define SHRINK_SEGMENTS 16u
/* Some free segments keep their space, so that the file does not grow and shrink all the time: SPARE_SEGMENTS, and in
 * the middle of the file also one for each SPARE_PART segments in use. */
#define SPARE_SEGMENTS 4u
#define SPARE_PART 16u

/* --- The device --------------------------------------------------------------------------------------------------- */

/* Allocates the lowest free segment, so that the file stays short. */
static bool allocate_cb(struct store_tier_device *device, uint32_t *segment)
{
    struct scratch_file *file = (struct scratch_file *)device;

    pthread_mutex_lock(&file->mutex);
    const uint8_t *found = memchr(file->is_used + file->first_free, 0, device->n_segments - file->first_free);
    if (found != NULL) {
        *segment = (uint32_t)(found - file->is_used);
        file->is_used[*segment] = 1;
        file->n_used++;
        file->n_with_space += !file->has_space[*segment];
        file->has_space[*segment] = 1;
        file->first_free = *segment + 1;
        file->end = *segment < file->end ? file->end : *segment + 1;
    }
    pthread_mutex_unlock(&file->mutex);
    return found != NULL;
}

static void release_cb(struct store_tier_device *device, uint32_t segment)
{
    struct scratch_file *file = (struct scratch_file *)device;

    pthread_mutex_lock(&file->mutex);
    assert(file->is_used[segment]);
    file->is_used[segment] = 0;
    file->n_used--;
    file->first_free = segment < file->first_free ? segment : file->first_free;
    pthread_mutex_unlock(&file->mutex);
}

/* Returns 0 or an errno. */
static int transfer(int fd, const struct store_tier_io *io, bool reads)
{
    for (size_t at = 0; at < io->len;) {
        uint8_t *buf = (uint8_t *)io->buf + at;
        const off_t offset = (off_t)(io->offset + at);
        const ssize_t n = reads ? pread(fd, buf, io->len - at, offset) : pwrite(fd, buf, io->len - at, offset);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return n == 0 ? EIO : errno == EDQUOT || errno == EFBIG ? ENOSPC : errno;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static void run_cb(struct store_tier_device *device, struct store_tier_io *io)
{
    struct scratch_file *file = (struct scratch_file *)device;

    if (io->kind == STORE_TIER_READ || io->kind == STORE_TIER_READ_AHEAD) {
        io->error = transfer(file->fd, io, true);
        return;
    }
    pthread_rwlock_rdlock(&file->length_lock);
    io->error = transfer(file->fd, io, false);
    pthread_rwlock_unlock(&file->length_lock);
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static bool is_scratch_name(const char *name)
{
    const size_t len = strlen(NAME_PREFIX);

    return strncmp(name, NAME_PREFIX, len) == 0 && strlen(name) == len + NAME_DIGITS &&
           strspn(name + len, "0123456789abcdef") == NAME_DIGITS;
}

static void remove_if_dead(int dir_fd, const char *name)
{
    const int fd = openat(dir_fd, name, O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    struct stat status;

    if (fd < 0) {
        return;
    }
    if (fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && flock(fd, LOCK_EX | LOCK_NB) == 0) {
        (void)unlinkat(dir_fd, name, 0);
    }
    (void)close(fd);
}

/* Returns 0 or an errno. */
static int create(struct scratch_file *file, const char *dir)
{
    uint64_t number;
    struct stat status;

    /* Another process that starts now may mistake the file for an abandoned one before it is locked, and remove it. */
    do {
        if (file->fd >= 0) {
            (void)close(file->fd);
            file->fd = -1;
        }
        if (getrandom(&number, sizeof number, 0) != (ssize_t)sizeof number) {
            return errno;
        }
        if (snprintf(file->path, sizeof file->path, "%s/" NAME_PREFIX "%016" PRIx64, dir, number) >= PATH_MAX) {
            return ENAMETOOLONG;
        }
        file->fd = open(file->path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (file->fd < 0 || flock(file->fd, LOCK_EX) != 0 || fstat(file->fd, &status) != 0) {
            return errno;
        }
    } while (status.st_nlink == 0);
    return 0;
}

/* Writes the first block, with O_DIRECT if that is wanted and works. Returns 0 or an errno. */
static int probe(struct scratch_file *file, bool wants_direct)
{
    static _Alignas(STORE_TIER_BLOCK) const uint8_t zeros[STORE_TIER_BLOCK];
    struct store_tier_io io = {.kind = STORE_TIER_WRITE, .buf = (void *)(uintptr_t)zeros, .len = sizeof zeros};
    struct statfs system;

    file->is_in_memory = fstatfs(file->fd, &system) == 0 && file_system_is_in_memory(&system);
    (void)signal(SIGXFSZ, SIG_IGN); /* at ulimit -f, a write fails as on a full disk */
    file->is_direct = wants_direct && fcntl(file->fd, F_SETFL, O_DIRECT) == 0;
    run_cb(&file->device, &io);
    if (io.error == EINVAL && file->is_direct && fcntl(file->fd, F_SETFL, 0) == 0) {
        file->is_direct = false;
        run_cb(&file->device, &io);
    }
    return io.error == ENOSPC ? 0 : io.error; /* a full disk may get space again, and the data may fit without it */
}

int scratch_file_open(struct scratch_file *file, const char *dir, uint64_t bytes, bool wants_direct)
{
    assert(bytes >= SCRATCH_FILE_BYTES_MIN && bytes <= STORE_TIER_DEVICE_BYTES_MAX);
    *file = (struct scratch_file){.device = {.segment_bytes = STORE_TIER_SEGMENT_BYTES,
                                             .n_segments = (uint32_t)(bytes / STORE_TIER_SEGMENT_BYTES),
                                             .allocate = allocate_cb,
                                             .release = release_cb,
                                             .run = run_cb},
                                  .fd = -1,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .length_lock = PTHREAD_RWLOCK_INITIALIZER};
    DIR *entries = mkdir(dir, 0700) == 0 || errno == EEXIST ? opendir(dir) : NULL;
    if (entries == NULL) {
        return errno;
    }
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        if (is_scratch_name(entry->d_name)) {
            remove_if_dead(dirfd(entries), entry->d_name);
        }
    }
    (void)closedir(entries);
    file->is_used = calloc(file->device.n_segments, 1);
    file->has_space = calloc(file->device.n_segments, 1);
    int error = file->is_used != NULL && file->has_space != NULL ? create(file, dir) : ENOMEM;
    error = error == 0 ? probe(file, wants_direct) : error;
    if (error != 0) {
        scratch_file_close(file);
    }
    return error;
}

void scratch_file_close(struct scratch_file *file)
{
    if (file->fd >= 0) {
        (void)unlink(file->path);
        (void)close(file->fd);
    }
    free(file->is_used);
    free(file->has_space);
    file->is_used = file->has_space = NULL;
    file->fd = -1;
}

/* --- Space -------------------------------------------------------------------------------------------------------- */

uint64_t scratch_file_used_bytes(struct scratch_file *file)
{
    pthread_mutex_lock(&file->mutex);
    const uint64_t n = file->n_used;
    pthread_mutex_unlock(&file->mutex);
    return n * STORE_TIER_SEGMENT_BYTES;
}

uint64_t scratch_file_usable_bytes(struct scratch_file *file)
{
    const uint64_t most = (uint64_t)file->device.n_segments * STORE_TIER_SEGMENT_BYTES;
    struct statfs system;
    struct stat status;

    if (fstatfs(file->fd, &system) != 0 || system.f_blocks == 0 || fstat(file->fd, &status) != 0) {
        return most;
    }
    const uint64_t bytes = (uint64_t)status.st_blocks * 512 + (uint64_t)system.f_bavail * (uint64_t)system.f_bsize;
    return bytes < most ? bytes : most;
}

/* Records that a free segment has no disk space any more. The caller holds the mutex. */
static void forget_space(struct scratch_file *file, uint32_t segment)
{
    assert(!file->is_used[segment]);
    file->n_with_space -= file->has_space[segment];
    file->has_space[segment] = 0;
}

/* Cuts free segments off the end of the file. Returns how many of them had disk space, at most SHRINK_SEGMENTS. */
static uint32_t truncate_end(struct scratch_file *file)
{
    pthread_mutex_lock(&file->mutex);
    const uint8_t *last = memrchr(file->is_used, 1, file->end);
    const uint32_t needed = last != NULL ? (uint32_t)(last - file->is_used) + 1 + SPARE_SEGMENTS : 0;
    const uint32_t old_end = file->end, n_before = file->n_with_space;
    while (file->end > needed && n_before - file->n_with_space < SHRINK_SEGMENTS) {
        forget_space(file, --file->end);
    }
    const uint32_t end = file->end, n_freed = n_before - file->n_with_space;
    pthread_mutex_unlock(&file->mutex);
    if (end < old_end) {
        (void)!ftruncate(file->fd, (off_t)end * STORE_TIER_SEGMENT_BYTES); /* after a failure the file stays longer */
    }
    return n_freed;
}

/* Frees the space of at most `n_max` free segments. It takes the highest ones, since the lowest are reused first. */
static void punch_holes(struct scratch_file *file, uint32_t n_max)
{
    uint32_t segments[SHRINK_SEGMENTS], n = 0;

    assert(n_max <= SHRINK_SEGMENTS);
    pthread_mutex_lock(&file->mutex);
    const uint32_t n_kept = file->n_used + SPARE_SEGMENTS + file->n_used / SPARE_PART;
    for (uint32_t i = file->end; i > 0 && n < n_max && file->n_with_space > n_kept; i--) {
        if (file->has_space[i - 1] && !file->is_used[i - 1]) {
            forget_space(file, i - 1);
            segments[n++] = i - 1;
        }
    }
    pthread_mutex_unlock(&file->mutex);
    for (uint32_t i = 0; i < n && !file->lacks_holes; i++) { /* after a failure the segment keeps its space */
        const int result = fallocate(file->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     (off_t)segments[i] * STORE_TIER_SEGMENT_BYTES, STORE_TIER_SEGMENT_BYTES);
        file->lacks_holes = result != 0 && (errno == EOPNOTSUPP || errno == ENOSYS);
    }
}

/* Another thread may allocate a segment after it was chosen here. `length_lock` delays the first write to that segment
 * until its old space is gone. */
void scratch_file_shrink(struct scratch_file *file)
{
    pthread_rwlock_wrlock(&file->length_lock);
    const uint32_t n_freed = truncate_end(file);
    if (!file->lacks_holes) {
        punch_holes(file, SHRINK_SEGMENTS - n_freed);
    }
    pthread_rwlock_unlock(&file->length_lock);
}
