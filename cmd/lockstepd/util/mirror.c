/* A write stages both files, removes the old mirror, and renames first the file, then the mirror. So a crash leaves the
 * old pair, the new pair, or a file without a mirror, which is valid. A file system that reorders these steps may leave
 * one old and one new file. Then the mirror's text is restored, and either text is right, since the write had not
 * returned. */
#include "cmd/lockstepd/util/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/files/durable.h"
#include "cmd/files/staged_file.h"
#include "cmd/lockstepd/util/small_file.h"

#define NAME_BYTES 32u
#define HEAD_BYTES 64u

/* Held while a pair is changed. A check takes it only to repair, so that its reads don't delay the event loop. */
static pthread_mutex_t changing = PTHREAD_MUTEX_INITIALIZER;
/* Set once this process has left a file without a mirror. A missing mirror is then no sign of damage. */
static atomic_bool has_left_gap;

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* The text of a file as this process last wrote or read it, in case it is deleted together with its mirror. */
struct memory {
    struct memory *next;
    const struct mirrored_file *file;
    char *text; /* NULL if this process has removed the file */
    char dir[];
};
static struct memory *memories; /* protected by `changing` */

static struct memory *memory_of(const char *dir, const struct mirrored_file *file)
{
    struct memory *m = memories;

    while (m != NULL && (m->file != file || strcmp(m->dir, dir) != 0)) {
        m = m->next;
    }
    return m;
}

static void remember(const char *dir, const struct mirrored_file *file, const char *text)
{
    struct memory *m = memory_of(dir, file);

    if (m == NULL && (m = malloc(sizeof *m + strlen(dir) + 1)) != NULL) {
        *m = (struct memory){.next = memories, .file = file};
        memcpy(m->dir, dir, strlen(dir) + 1);
        memories = m;
    }
    if (m != NULL) {
        free(m->text);
        m->text = text != NULL && !file->may_be_removed ? strdup(text) : NULL;
    }
}

bool mirror_misses_file(void)
{
    bool misses = false;

    (void)pthread_mutex_lock(&changing);
    for (const struct memory *m = memories; m != NULL && !misses; m = m->next) {
        const bool is_expected = m->text != NULL;
        (void)pthread_mutex_unlock(&changing); /* the disk may hang; entries are never freed */
        misses = is_expected && !small_file_exists(m->dir, m->file->name) && errno == ENOENT;
        (void)pthread_mutex_lock(&changing);
    }
    (void)pthread_mutex_unlock(&changing);
    return misses;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

struct pair {
    const char *dir;
    const struct mirrored_file *file;
    char mirror_name[NAME_BYTES];
    char head[HEAD_BYTES]; /* the mirror's first line after the checksum */
};

static struct pair pair_of(const char *dir, const struct mirrored_file *file)
{
    struct pair p = {.dir = dir, .file = file};

    (void)snprintf(p.mirror_name, sizeof p.mirror_name, MIRROR_PREFIX "%s", file->name);
    (void)snprintf(p.head, sizeof p.head, MIRROR_FORMAT "1 %s\n", file->name);
    return p;
}

static bool stage_mirror(const struct pair *p, const char *text, size_t len)
{
    const size_t head_len = strlen(p->head);
    char *bytes = malloc(MIRROR_SUM_BYTES + head_len + len);
    char sum[MIRROR_SUM_BYTES + 1];

    if (bytes == NULL) {
        return false;
    }
    memcpy(bytes + MIRROR_SUM_BYTES, p->head, head_len);
    memcpy(bytes + MIRROR_SUM_BYTES + head_len, text, len);
    mirror_format_sum(bytes + MIRROR_SUM_BYTES, head_len + len, sum);
    memcpy(bytes, sum, MIRROR_SUM_BYTES);
    const bool ok = staged_file_write(p->dir, p->mirror_name, bytes, MIRROR_SUM_BYTES + head_len + len);
    free(bytes);
    return ok;
}

static bool remove_file(const char *dir, const char *name)
{
    char path[STAGED_FILE_PATH_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return unlink(path) == 0 || errno == ENOENT;
}

static bool write_pair(const struct pair *p, const char *text)
{
    if (!staged_file_write(p->dir, p->file->name, text, strlen(text))) {
        return false;
    }
    const bool is_staged = stage_mirror(p, text, strlen(text));
    const bool ok = remove_file(p->dir, p->mirror_name) && staged_file_rename(p->dir, p->file->name);
    if (!ok || !is_staged || !staged_file_rename(p->dir, p->mirror_name)) {
        has_left_gap = true;
    }
    return ok && durable_sync_dir(p->dir);
}

bool mirror_write(const char *dir, const struct mirrored_file *file, const char *text)
{
    const struct pair p = pair_of(dir, file);

    (void)pthread_mutex_lock(&changing);
    const bool ok = write_pair(&p, text);
    if (ok) {
        remember(dir, file, text);
    }
    (void)pthread_mutex_unlock(&changing);
    return ok;
}

bool mirror_remove(const char *dir, const struct mirrored_file *file)
{
    const struct pair p = pair_of(dir, file);

    (void)pthread_mutex_lock(&changing);
    const bool ok = remove_file(dir, p.mirror_name) && remove_file(dir, file->name);
    remember(dir, file, NULL);
    (void)pthread_mutex_unlock(&changing);
    return ok;
}

bool mirror_drop_all(const char *dir)
{
    bool has_dropped = false;

    for (unsigned i = 0; i < MIRRORED_FILES; i++) {
        const struct pair p = pair_of(dir, &mirrored_files[i]);
        if (!small_file_exists(dir, p.mirror_name) && (errno == ENOENT || errno == ENOTDIR || errno == EACCES)) {
            continue;
        }
        if (!remove_file(dir, p.mirror_name)) {
            return false;
        }
        has_dropped = true;
    }
    return !has_dropped || durable_sync_dir(dir);
}

/* --- Checking ----------------------------------------------------------------------------------------------------- */

struct file_bytes {
    int error;   /* 0, or the errno of the read */
    char *bytes; /* followed by a NUL */
    size_t len;
    struct timespec modified;
};

struct comparison {
    struct file_bytes file, mirror;
    const char *text; /* the file's text in the mirror, if the mirror is intact */
    size_t len;
};

static int open_uncached(const char *dir, const char *name)
{
    char path[STAGED_FILE_PATH_BYTES];

    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    }
    return fd;
}

void mirror_evict(const char *dir, const char *name)
{
    const int fd = open_uncached(dir, name);

    if (fd >= 0) {
        (void)close(fd);
    }
}

static int read_all(int fd, struct file_bytes *c)
{
    struct stat status;
    ssize_t n = 1;

    if (fstat(fd, &status) != 0) {
        return errno;
    }
    if (status.st_size > MIRROR_FILE_BYTES_MAX) {
        return EFBIG;
    }
    const size_t size = (size_t)status.st_size;
    c->modified = status.st_mtim;
    c->bytes = calloc(1, size + 1);
    if (c->bytes == NULL) {
        return ENOMEM;
    }
    while (c->len < size && (n = read(fd, c->bytes + c->len, size - c->len)) > 0) {
        c->len += (size_t)n;
    }
    return n < 0 ? errno : 0;
}

static struct file_bytes read_file_bytes(const char *dir, const char *name)
{
    const int fd = open_uncached(dir, name);
    struct file_bytes c = {.error = errno};

    if (fd >= 0) {
        c.error = read_all(fd, &c);
        (void)close(fd);
    }
    return c;
}

/* True if the read shows the file's state: readable, missing or damaged. Other errors, such as a lack of permissions or
 * descriptors, say nothing about the file's bytes. */
static bool is_known(const struct file_bytes *c)
{
    return c->error == 0 || c->error == ENOENT || c->error == EIO || c->error == EBADMSG || c->error == EUCLEAN ||
           c->error == EFBIG;
}

static enum mirror_finding decode(const struct pair *p, struct comparison *c)
{
    const struct file_bytes *m = &c->mirror;
    const size_t head_len = strlen(p->head);
    char sum[MIRROR_SUM_BYTES + 1];

    if (m->error != 0 || m->len < MIRROR_SUM_BYTES) {
        return m->error == ENOENT ? MIRROR_MISSING : MIRROR_DAMAGED;
    }
    mirror_format_sum(m->bytes + MIRROR_SUM_BYTES, m->len - MIRROR_SUM_BYTES, sum);
    if (memcmp(sum, m->bytes, MIRROR_SUM_BYTES) != 0) {
        return MIRROR_DAMAGED;
    }
    if (strncmp(m->bytes + MIRROR_SUM_BYTES, p->head, head_len) != 0) {
        return small_file_is_newer(m->bytes + MIRROR_SUM_BYTES, MIRROR_FORMAT, 1) ? MIRROR_NEWER : MIRROR_DAMAGED;
    }
    c->text = m->bytes + MIRROR_SUM_BYTES + head_len;
    c->len = m->len - MIRROR_SUM_BYTES - head_len;
    return MIRROR_NO_FINDING;
}

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

static enum mirror_finding compare(const struct pair *p, const struct mirror_rules *rules, struct comparison *c)
{
    *c = (struct comparison){.file = read_file_bytes(p->dir, p->file->name),
                             .mirror = read_file_bytes(p->dir, p->mirror_name)};
    if (!is_known(&c->file) || !is_known(&c->mirror)) {
        has_left_gap = true;
        return MIRROR_NO_FINDING;
    }
    const enum mirror_finding of_mirror = decode(p, c);
    if (of_mirror != MIRROR_NO_FINDING && c->file.error == 0) {
        return of_mirror;
    }
    if (of_mirror != MIRROR_NO_FINDING) { /* whoever needs the file reports that it can't be read */
        return of_mirror == MIRROR_DAMAGED && c->file.error == ENOENT ? MIRROR_BOTH_LOST : MIRROR_NO_FINDING;
    }
    if (c->file.error != 0) {
        return c->file.error == ENOENT && p->file->may_be_removed ? MIRROR_FILE_EDITED : MIRROR_FILE_DAMAGED;
    }
    if (c->file.len == c->len && memcmp(c->file.bytes, c->text, c->len) == 0) {
        return MIRROR_NO_FINDING;
    }
    const bool is_edit = rules->is_edit != NULL && is_later(c->file.modified, c->mirror.modified) &&
                         rules->is_edit(p->dir, c->text, c->file.bytes);
    return is_edit ? MIRROR_FILE_EDITED : MIRROR_FILE_DAMAGED;
}

static void comparison_fini(struct comparison *c)
{
    free(c->file.bytes);
    free(c->mirror.bytes);
}

static bool repair(const struct pair *p, const struct mirror_rules *rules, const struct comparison *c,
                   enum mirror_finding finding)
{
    if (finding == MIRROR_FILE_DAMAGED) {
        return staged_file_replace(p->dir, p->file->name, c->text, c->len);
    }
    if (!rules->creates || c->file.error != 0) {
        return remove_file(p->dir, p->mirror_name);
    }
    const bool ok = stage_mirror(p, c->file.bytes, c->file.len) && staged_file_rename(p->dir, p->mirror_name) &&
                    durable_sync_dir(p->dir);
    if (!ok) {
        has_left_gap = true;
    }
    return ok;
}

/* Remembers the text of an intact file, or rewrites a file that was deleted together with its mirror. Returns true if
 * it was deleted. If `rules->creates` is false, the directory has just been claimed, and only its contents count. */
static bool compare_with_memory(const struct pair *p, const struct mirror_rules *rules, const struct comparison *c,
                                int *error)
{
    (void)pthread_mutex_lock(&changing);
    const struct memory *m = memory_of(p->dir, p->file);
    const bool is_gone = rules->creates && m != NULL && m->text != NULL && c->file.error == ENOENT &&
                         !small_file_exists(p->dir, p->file->name) && errno == ENOENT;
    if (is_gone) {
        *error = write_pair(p, m->text) ? 0 : errno;
    } else if (m == NULL && c->file.error == 0) {
        remember(p->dir, p->file, c->file.bytes);
    } else if (m != NULL && !rules->creates) {
        remember(p->dir, p->file, c->file.error == 0 ? c->file.bytes : NULL);
    }
    (void)pthread_mutex_unlock(&changing);
    return is_gone;
}

enum mirror_finding mirror_check(const char *dir, const struct mirrored_file *file, const struct mirror_rules *rules,
                                 int *error)
{
    const struct pair p = pair_of(dir, file);
    struct comparison c;
    enum mirror_finding finding = compare(&p, rules, &c);

    *error = 0;
    const bool was_gone = finding == MIRROR_NO_FINDING && compare_with_memory(&p, rules, &c, error);
    comparison_fini(&c);
    if (finding == MIRROR_NO_FINDING) {
        return was_gone ? MIRROR_FILE_DAMAGED : finding;
    }
    (void)pthread_mutex_lock(&changing);
    finding = compare(&p, rules, &c); /* the first comparison may have overlapped with a write */
    if (finding != MIRROR_NO_FINDING && !repair(&p, rules, &c, finding)) {
        *error = errno;
    }
    if (finding != MIRROR_FILE_DAMAGED && rules->creates && c.file.error == 0) {
        remember(dir, file, c.file.bytes);
    }
    (void)pthread_mutex_unlock(&changing);
    comparison_fini(&c);
    return finding == MIRROR_MISSING && has_left_gap ? MIRROR_NO_FINDING : finding;
}
