/* The file of the audit log. Lines are collected in memory, and written on another thread, so that a slow disk does not
 * stop the node. Each write has all lines that have come since the one before.
 *
 * If the file can't be written, the lines stay in memory and are tried again each second. Above AUDIT_WAITING_MAX
 * bytes, further lines are lost, and only counted. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_AUDIT_FILE_H
#define LOCKSTEP_LOCKSTEPD_AUDIT_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#define AUDIT_WAITING_MAX (4u * 1024 * 1024)

struct audit_file;

struct audit_stats {
    uint64_t lines, lost; /* the lines written and lost since the start */
    const char *error;    /* why the file can't be written; NULL: it can */
};

/* Opens the file for appending, and creates it if it is missing. On failure, returns NULL and sets errno. */
struct audit_file *audit_file_new(const char *path);
/* From now on lines are written by this loop's threads. Before, and after a call with NULL, they are only collected.
 * With NULL, the loop must have ended. */
void audit_file_attach(struct audit_file *file, uv_loop_t *loop);
/* Flushes and closes the file, which may be NULL. No loop may be attached. Returns false if some lines are lost. */
bool audit_file_free(struct audit_file *file);

/* Queues a copy of a line, which ends in a newline. Returns false if the queue is full. */
bool audit_file_add(struct audit_file *file, const void *line, size_t len);
/* Returns the bytes of lines that wait for a write, at most AUDIT_WAITING_MAX. */
size_t audit_file_waiting(const struct audit_file *file);
/* Counts a line that was lost. */
void audit_file_lose(struct audit_file *file);
/* Opens the path again, after a rotation. On failure, the old file stays in use. */
bool audit_file_reopen(struct audit_file *file);
/* Tries again to write what could not be written. Call it once a second. */
void audit_file_tick(struct audit_file *file);
void audit_file_stats(const struct audit_file *file, struct audit_stats *stats);

#endif
