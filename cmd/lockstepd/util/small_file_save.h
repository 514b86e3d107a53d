/* How the event loop of a running node writes a small file (small_file.h) without hanging with its disk. */
#ifndef LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_SAVE_H
#define LOCKSTEP_LOCKSTEPD_UTIL_SMALL_FILE_SAVE_H

#include <stdbool.h>

/* Like small_file_write, but true also if the write goes on in the background (disk_work.h). errno is EINPROGRESS then,
 * and 0 if the text is durable. */
bool small_file_save(const char *dir, const char *name, const char *text);

#endif
