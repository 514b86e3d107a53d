/* A mirror is a second file, `mirror-NAME`, with the text of the small file NAME and a checksum. The file itself keeps
 * the format that older versions read. If the two differ and the mirror is intact, the file is damaged. Format:
 * docs/internals/FORMATS.md, section Mirrors. Blocking; any thread. When a function returns false, errno says why. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_MIRROR_H
#define LOCKSTEP_LOCKSTEPD_UTIL_MIRROR_H

#include "cmd/files/mirror_file.h"

/* Replaces the file and its mirror durably. If there is disk space only for the file, that succeeds without a
 * mirror. */
bool mirror_write(const char *dir, const struct mirrored_file *file, const char *text);
/* Removes the file and its mirror. The removal is not durable yet. */
bool mirror_remove(const char *dir, const struct mirrored_file *file);
/* Removes all mirrors in `dir` durably. */
bool mirror_drop_all(const char *dir);

enum mirror_finding {
    MIRROR_NO_FINDING,
    MIRROR_FILE_DAMAGED, /* the file is damaged or missing, and is restored */
    MIRROR_FILE_EDITED,  /* the file is authoritative, as in the next three cases */
    MIRROR_DAMAGED,
    MIRROR_MISSING,
    MIRROR_NEWER,    /* the mirror has a newer format */
    MIRROR_BOTH_LOST /* the file is missing, and the mirror is damaged */
};

struct mirror_rules {
    bool creates; /* an authoritative file gets a new mirror; otherwise it is left without one */
    /* May be NULL. Says whether a file that was modified after its mirror is an operator's work. */
    bool (*is_edit)(const char *dir, const char *before, const char *after);
};

/* Compares the file with its mirror, bypassing the page cache, and repairs one from the other. `*error` is 0, or the
 * errno with which the repair has failed. */
enum mirror_finding mirror_check(const char *dir, const struct mirrored_file *file, const struct mirror_rules *rules,
                                 int *error);
/* True if a file is gone that this process has written or checked. If its mirror is gone too, and `rules` create
 * mirrors, mirror_check writes both from memory. */
bool mirror_misses_file(void);
/* Asks the kernel to read `dir`/`name` from the disk the next time. */
void mirror_evict(const char *dir, const char *name);

#endif
