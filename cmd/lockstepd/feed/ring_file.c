#include "cmd/lockstepd/feed/ring_file.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>
#include <xxhash.h>
#if defined(__x86_64__) && __has_include(<xxh_x86dispatch.h>)
#include <xxh_x86dispatch.h> /* the same hashes, with the processor's widest vectors */
#endif

#include "cmd/files/durable.h"

#define NAME "feed-%016" PRIx64
#define PATH_MAX_BYTES 4200u
#define BLOCK_MAGIC 0x4b4c4246u /* "FBLK" */

[[gnu::nonstring]] static const char file_magic[8] = "LSFEED1\n";

struct file_head {
    char magic[8];
    uint8_t group[FEED_RING_UUID_BYTES];
    uint64_t number;
};
static_assert(sizeof(struct file_head) == RING_FILE_HEAD_BYTES, "part of the format");

struct block_head {
    uint32_t magic, len;
    uint64_t begin, end;
    uint64_t checksum; /* covers the fields above and the events */
};
static_assert(sizeof(struct block_head) == RING_BLOCK_HEAD_BYTES, "part of the format");

static uint64_t checksum(const struct block_head *head, const void *events)
{
    return XXH3_64bits_withSeed(events, head->len, XXH3_64bits(head, offsetof(struct block_head, checksum)));
}

static void path_of(char path[PATH_MAX_BYTES], const char *dir, uint64_t number)
{
    (void)snprintf(path, PATH_MAX_BYTES, "%s/" NAME, dir, number);
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void ring_file_init(struct ring_file *file, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES])
{
    *file = (struct ring_file){.dir = dir, .fd = -1};
    memcpy(file->group, group, sizeof file->group);
}

void ring_file_fini(struct ring_file *file)
{
    if (file->fd >= 0) {
        (void)close(file->fd);
        file->fd = -1;
    }
}

/* Writes all pieces at offset `at`. Returns 0 or an errno value. */
static int write_all(int fd, struct iovec *pieces, int n, off_t at)
{
    while (n > 0) {
        const ssize_t len = pwritev(fd, pieces, n, at);
        if (len < 0 && errno != EINTR) {
            return errno;
        }
        size_t left = len > 0 ? (size_t)len : 0;
        at += (off_t)left;
        for (; n > 0 && left >= pieces->iov_len; n--) {
            left -= (pieces++)->iov_len;
        }
        if (n > 0) {
            pieces->iov_base = (char *)pieces->iov_base + left;
            pieces->iov_len -= left;
        }
    }
    return 0;
}

static int begin_file(struct ring_file *file, uint64_t number)
{
    struct file_head head = {.number = number};
    struct iovec piece = {&head, sizeof head};
    char path[PATH_MAX_BYTES];
    const int error = ring_file_sync(file);

    ring_file_fini(file);
    if (error != 0) {
        return error;
    }
    path_of(path, file->dir, number);
    file->fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file->fd < 0) {
        return errno;
    }
    file->is_new = true;
    memcpy(head.magic, file_magic, sizeof head.magic);
    memcpy(head.group, file->group, sizeof head.group);
    return write_all(file->fd, &piece, 1, 0);
}

int ring_file_write(struct ring_file *file, const struct feed_location *place, const char *events)
{
    struct block_head head = {.magic = BLOCK_MAGIC, .len = place->len, .begin = place->begin, .end = place->end};
    struct iovec pieces[] = {{&head, sizeof head}, {(void *)(uintptr_t)events, place->len}};
    const int error = place->at == RING_FILE_HEAD_BYTES ? begin_file(file, place->file) : 0;

    if (error != 0 || file->fd < 0) {
        return error != 0 ? error : EBADF;
    }
    head.checksum = checksum(&head, events);
    return write_all(file->fd, pieces, 2, (off_t)place->at);
}

int ring_file_sync(struct ring_file *file)
{
    if (file->fd >= 0 && fdatasync(file->fd) != 0) {
        return errno;
    }
    if (file->fd >= 0 && file->is_new) {
        file->is_new = !durable_sync_dir(file->dir);
        return file->is_new ? errno : 0;
    }
    return 0;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static bool read_all(int fd, void *to, size_t len, uint64_t at)
{
    size_t done = 0;

    while (done < len) {
        const ssize_t n = pread(fd, (char *)to + done, len - done, (off_t)(at + done));
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return false;
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Reads the block at offset `at` into `head` and `events`. Returns false if the block is torn or damaged, or memory is
 * exhausted. */
static bool read_block(int fd, uint64_t at, uint64_t file_bytes, struct block_head *head, struct resp_buffer *events)
{
    events->len = 0;
    if (!read_all(fd, head, sizeof *head, at) || head->magic != BLOCK_MAGIC ||
        head->len > file_bytes - at - sizeof *head) {
        return false;
    }
    char *to = resp_buffer_reserve(events, head->len);
    if (to == NULL || !read_all(fd, to, head->len, at + sizeof *head) || checksum(head, to) != head->checksum) {
        return false;
    }
    events->len = head->len;
    return true;
}

static int open_to_read(const char *dir, uint64_t number, uint64_t *bytes)
{
    char path[PATH_MAX_BYTES];

    path_of(path, dir, number);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const off_t end = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;
    *bytes = end > 0 ? (uint64_t)end : 0;
    return fd;
}

bool ring_file_read(const char *dir, const struct feed_location *place, struct resp_buffer *events)
{
    struct block_head head;
    uint64_t bytes;
    const int fd = open_to_read(dir, place->file, &bytes);
    const bool ok = fd >= 0 && bytes >= (uint64_t)place->at + sizeof head &&
                    read_block(fd, place->at, bytes, &head, events) && head.begin == place->begin &&
                    head.end == place->end;

    if (fd >= 0) {
        (void)close(fd);
    }
    return ok;
}

/* --- What is there ------------------------------------------------------------------------------------------------ */

/* Scans the blocks of a file, and sets `*whole_bytes` to where the intact ones end. Only the last file may be torn, so
 * only it is read in full: the others became durable before the next one began. A damaged block in those is found when
 * it is read. Returns false if memory is exhausted. */
static bool scan_blocks(struct ring_files *files, int fd, uint64_t number, uint64_t bytes, uint64_t *whole_bytes)
{
    struct feed_location place = {.file = number, .at = RING_FILE_HEAD_BYTES};
    struct block_head head;
    struct resp_buffer events;
    bool ok = true;

    resp_buffer_init(&events);
    while (ok && place.at + sizeof head <= bytes) {
        const bool whole = number == files->last
                               ? read_block(fd, place.at, bytes, &head, &events)
                               : read_all(fd, &head, sizeof head, place.at) && head.magic == BLOCK_MAGIC &&
                                     head.len <= bytes - place.at - sizeof head;
        if (!whole || head.end < head.begin) {
            break;
        }
        place.begin = head.begin;
        place.end = head.end;
        place.len = head.len;
        ok = files->found(files->ctx, &place);
        place.at += (uint32_t)sizeof head + head.len;
    }
    ok = ok && !events.failed;
    resp_buffer_fini(&events);
    *whole_bytes = place.at;
    return ok;
}

/* Seal a file that is no longer written. A torn tail must be truncated, since later starts assume the file is whole. */
static void seal_file(const char *dir, uint64_t number, uint64_t bytes, uint64_t whole_bytes)
{
    char path[PATH_MAX_BYTES];

    path_of(path, dir, number);
    const int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd >= 0 && (whole_bytes == bytes || ftruncate(fd, (off_t)whole_bytes) == 0)) {
        (void)fdatasync(fd);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

static bool scan_file(struct ring_files *files, const char *dir, uint64_t number,
                      const uint8_t group[FEED_RING_UUID_BYTES])
{
    struct file_head head;
    uint64_t bytes, whole_bytes;
    const int fd = open_to_read(dir, number, &bytes);
    bool ok = true;

    if (fd < 0) {
        return true;
    }
    if (bytes >= sizeof head && bytes <= UINT32_MAX && read_all(fd, &head, sizeof head, 0) &&
        memcmp(head.magic, file_magic, sizeof head.magic) == 0 && memcmp(head.group, group, sizeof head.group) == 0 &&
        head.number == number) {
        ok = scan_blocks(files, fd, number, bytes, &whole_bytes);
        if (number == files->last) {
            seal_file(dir, number, bytes, whole_bytes);
        }
    }
    (void)close(fd);
    return ok;
}

/* Returns the number in the name of a feed file, or 0 if it is not a feed file. */
static uint64_t number_of(const struct dirent *entry)
{
    uint64_t number = 0;
    int end = 0;

    return sscanf(entry->d_name, "feed-%16" SCNx64 "%n", &number, &end) == 1 && entry->d_name[end] == '\0' ? number : 0;
}

static int is_ours(const struct dirent *entry)
{
    return number_of(entry) != 0;
}

void ring_files_remove(const char *dir, uint64_t below)
{
    struct dirent **entries = NULL;
    char path[PATH_MAX_BYTES];
    const int n = scandir(dir, &entries, is_ours, alphasort);

    for (int i = 0; i < n; i++) {
        if (number_of(entries[i]) < below) {
            path_of(path, dir, number_of(entries[i]));
            (void)unlink(path);
        }
        free(entries[i]);
    }
    free(entries);
}

bool ring_files_scan(struct ring_files *files, const char *dir, const uint8_t group[FEED_RING_UUID_BYTES])
{
    struct dirent **entries = NULL;
    /* All names have the same length, so alphabetical order is numerical order. */
    const int n = scandir(dir, &entries, is_ours, alphasort);
    bool ok = n >= 0 || errno != ENOMEM;

    files->last = n > 0 ? number_of(entries[n - 1]) : 0;
    for (int i = 0; i < n; i++) {
        ok = ok && scan_file(files, dir, number_of(entries[i]), group);
        free(entries[i]);
    }
    free(entries);
    return ok;
}
