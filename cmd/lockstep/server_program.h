/* The program lockstepd, which is installed beside this one. */
#ifndef LOCKSTEP_LOCKSTEP_SERVER_PROGRAM_H
#define LOCKSTEP_LOCKSTEP_SERVER_PROGRAM_H

#include <stdbool.h>
#include <stddef.h>

/* Writes the path at which lockstepd should be. Returns false if this program's own path is unknown. */
bool server_program_find(char *path, size_t size);
/* `lockstep import --config`. Only the server knows its options, so this process becomes `lockstepd --from-redis`.
 * Returns an exit code only if that fails, or if the command line also names a source of data. */
int server_program_convert(const char *redis_conf, bool has_source);

#endif
