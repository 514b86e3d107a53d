/* Opens a file by its name, reads a part of it from the disk, past the page cache, and closes it again. All of that
 * happens off the loop. One read at a time. */
#ifndef LOCKSTEP_CONSENSUS_REPAIR_PROBE_H
#define LOCKSTEP_CONSENSUS_REPAIR_PROBE_H

#include "consensus/env.h"

#define PROBE_BYTES_MAX (256u << 10)

struct probe;

/* Create a probe, or return NULL if out of memory. `done` is called after each read, when the file is closed. On
 * ENV_OK, `bytes` are valid until the next read. */
struct probe *probe_open(struct env *env, void (*done)(void *ctx, enum env_status status, const uint8_t *bytes),
                         void *ctx);
/* `offset` and `len` are multiples of ENV_BLOCK. With a `len` of 0 the file is only opened. Copies the name. */
void probe_read(struct probe *probe, const char *name, uint64_t offset, size_t len);
/* Close the probe, which may be NULL. This is allowed during a read, whose `done` is then not called. */
void probe_close(struct probe *probe);

#endif
