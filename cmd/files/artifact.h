/* Recognises the files and directories of Lockstep by their first bytes and names. */
#ifndef LOCKSTEP_FILES_ARTIFACT_H
#define LOCKSTEP_FILES_ARTIFACT_H

#include <stddef.h>

enum artifact {
    ARTIFACT_NONE,    /* the path is missing or unreadable; errno says why */
    ARTIFACT_UNKNOWN, /* something else */
    ARTIFACT_DATADIR,
    ARTIFACT_ARCHIVE, /* a directory with base backups and archived entries */
    ARTIFACT_SNAPSHOT,
    ARTIFACT_ENTRIES, /* one file of an archive */
    ARTIFACT_SEGMENT,
    ARTIFACT_SLOTS,
    ARTIFACT_NODES, /* the file `nodes`: which disks the other nodes had */
    ARTIFACT_CHECKPOINT,
    ARTIFACT_MIRROR /* the second copy of a small file (mirror_file.h) */
};

enum artifact artifact_of(const char *path);
const char *artifact_name(enum artifact artifact);
/* Returns the last part of a path. */
const char *artifact_basename(const char *path);

#endif
