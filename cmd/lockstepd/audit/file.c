#include "cmd/lockstepd/audit/file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/lockstepd/util/io_thread.h"
#include "net/resp.h"

#define FILE_MODE 0600u

struct audit_file {
    char *path;
    int fd;
    bool is_reopened; /* the file was reopened since the last write began */
    uv_loop_t *loop;
    uv_work_t work;
    bool is_writing;            /* the writer thread owns the next three fields */
    struct resp_buffer writing; /* whole lines */
    size_t written;             /* bytes of `writing` that are in the file */
    int result;                 /* errno of the current write; 0: success */
    int error;                  /* the result of the last write that has ended */
    struct resp_buffer waiting; /* lines added during the current write */
    uint64_t lines, lost;
};

static struct io_thread opener = IO_THREAD_INIT;

struct audit_file *audit_file_new(const char *path)
{
    struct audit_file *file = calloc(1, sizeof *file);

    if (file == NULL) {
        return NULL;
    }
    resp_buffer_init(&file->writing);
    resp_buffer_init(&file->waiting);
    file->path = strdup(path);
    file->fd = file->path != NULL ? open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, FILE_MODE) : -1;
    if (file->fd < 0) {
        const int saved = errno;
        free(file->path);
        free(file);
        errno = saved;
        return NULL;
    }
    return file;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

static void write_lines(struct audit_file *file)
{
    file->result = 0;
    while (file->written < file->writing.len && file->result == 0) {
        const ssize_t n = write(file->fd, file->writing.data + file->written, file->writing.len - file->written);
        if (n > 0) {
            file->written += (size_t)n;
        } else if (n == 0 || errno != EINTR) {
            file->result = n == 0 ? ENOSPC : errno;
        }
    }
}

/* If the file was reopened, a partly written line is written again from its beginning. */
static void change_file(struct audit_file *file)
{
    if (!file->is_reopened) {
        return;
    }
    file->is_reopened = false;
    while (file->written > 0 && file->writing.data[file->written - 1] != '\n') {
        file->written--;
    }
}

/* If all of `writing` has been written, refill it with the lines that have come meanwhile. */
static bool take_waiting(struct audit_file *file)
{
    const struct resp_buffer empty = file->writing;

    if (file->written < file->writing.len) {
        return true; /* `writing` still has unwritten bytes */
    }
    file->writing = file->waiting;
    file->waiting = empty;
    resp_buffer_clear(&file->waiting);
    file->written = 0;
    return file->writing.len > 0;
}

static void work_cb(uv_work_t *work)
{
    write_lines(work->data);
}

static void begin(struct audit_file *file);

static void done_cb(uv_work_t *work, int status)
{
    struct audit_file *file = work->data;

    (void)status;
    file->is_writing = false;
    file->error = file->result;
    change_file(file);
    if (file->error == 0) {
        begin(file);
    }
}

static void begin(struct audit_file *file)
{
    if (file->is_writing || file->loop == NULL || !take_waiting(file)) {
        return;
    }
    file->work.data = file;
    file->is_writing = uv_queue_work(file->loop, &file->work, work_cb, done_cb) == 0;
}

void audit_file_attach(struct audit_file *file, uv_loop_t *loop)
{
    assert(!file->is_writing);
    file->loop = loop;
    begin(file);
}

bool audit_file_add(struct audit_file *file, const void *line, size_t len)
{
    if (file->waiting.len + len > AUDIT_WAITING_MAX || resp_buffer_reserve(&file->waiting, len) == NULL) {
        file->waiting.failed = false; /* the buffer is still valid: it holds only whole lines */
        return false;
    }
    resp_buffer_append(&file->waiting, line, len);
    file->lines++;
    if (file->error == 0) {
        begin(file);
    }
    return true;
}

size_t audit_file_waiting(const struct audit_file *file)
{
    return file->waiting.len;
}

void audit_file_lose(struct audit_file *file)
{
    file->lost++;
}

void audit_file_tick(struct audit_file *file)
{
    begin(file);
}

bool audit_file_reopen(struct audit_file *file)
{
    if (!io_thread_reopen(&opener, file->fd, file->path, FILE_MODE)) {
        return false;
    }
    file->is_reopened = true;
    if (!file->is_writing) {
        change_file(file);
        begin(file);
    }
    return true;
}

bool audit_file_free(struct audit_file *file)
{
    if (file == NULL) {
        return true;
    }
    assert(file->loop == NULL);
    assert(!file->is_writing);
    do {
        write_lines(file);
    } while (file->result == 0 && take_waiting(file));
    (void)close(file->fd);
    resp_buffer_fini(&file->writing);
    resp_buffer_fini(&file->waiting);
    free(file->path);
    const bool ok = file->result == 0;
    free(file);
    return ok;
}

void audit_file_stats(const struct audit_file *file, struct audit_stats *stats)
{
    *stats = (struct audit_stats){
        .lines = file->lines, .lost = file->lost, .error = file->error != 0 ? strerror(file->error) : NULL};
}
