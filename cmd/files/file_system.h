/* Kinds of file systems. Any thread. */
#ifndef LOCKSTEP_FILES_FILE_SYSTEM_H
#define LOCKSTEP_FILES_FILE_SYSTEM_H

#include <linux/magic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/vfs.h>

/* True for tmpfs and ramfs. */
static inline bool file_system_is_in_memory(const struct statfs *system)
{
    return (uint32_t)system->f_type == TMPFS_MAGIC || (uint32_t)system->f_type == RAMFS_MAGIC;
}

#endif
