/* The small files that have a mirror, and the format of mirrors: docs/internals/FORMATS.md, section Mirrors. The server
 * writes them (cmd/lockstepd/util/mirror.h). */
#ifndef LOCKSTEP_FILES_MIRROR_FILE_H
#define LOCKSTEP_FILES_MIRROR_FILE_H

#include <stdbool.h>
#include <stddef.h>

#define MIRRORED_FILES 16u
#define MIRROR_PREFIX "mirror-"
#define MIRROR_SUM_BYTES 17u /* 16 hexadecimal digits and a blank */
#define MIRROR_FORMAT "lockstep-mirror "
#define MIRROR_FILE_BYTES_MAX (16 * 1024 * 1024) /* far more than any small file has */

struct mirrored_file {
    const char *name;
    bool is_of_group;    /* it is in a group's folder, not in the data directory itself */
    bool may_be_removed; /* an operator may remove it, so its absence is no damage */
    bool may_be_edited;  /* an operator may edit it, so it may differ from its mirror */
};

extern const struct mirrored_file mirrored_files[MIRRORED_FILES];

/* Returns the row of mirrored_files for this name, or NULL if such files have no mirror. */
const struct mirrored_file *mirror_find(const char *name);
/* Formats the checksum with which the mirror of these bytes begins. */
void mirror_format_sum(const char *bytes, size_t len, char sum[MIRROR_SUM_BYTES + 1]);

enum mirror_pair {
    MIRROR_PAIR_ABSENT,     /* there is no mirror */
    MIRROR_PAIR_UNREADABLE, /* errno says why */
    MIRROR_PAIR_NEWER,      /* the mirror has the format of a newer version */
    MIRROR_PAIR_BAD_MIRROR,
    MIRROR_PAIR_BAD_FILE, /* the file is missing, or differs from its intact mirror */
    MIRROR_PAIR_OK        /* both are equal, or an operator has made a permitted change */
};

/* Compares a file of a stopped node with its mirror. Changes nothing. */
enum mirror_pair mirror_pair_inspect(const char *dir, const struct mirrored_file *file);

#endif
