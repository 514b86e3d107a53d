/* Read modes for keys with certain prefixes, for clients that don't use READMODE. The option `prefix-read-modes` holds
 * them as text: `PREFIX=MODE`, separated by commas, such as `us:=session,feed:=stale 100`. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_PREFIX_MODES_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_READS_PREFIX_MODES_H

#include <sys/uio.h>

#include "cmd/lockstepd/executor/reads/read_mode.h"

struct store_command;

#define PREFIX_MODES_MAX 32u

struct prefix_modes {
    unsigned n; /* the number of prefixes; with 0, every read has the mode of its connection */
    /* private */
    struct {
        struct iovec prefix; /* points into the option's text */
        struct read_mode mode;
    } at[PREFIX_MODES_MAX];
};

/* Parses and borrows `text`, which is NULL for no prefixes. Returns false if it is malformed or has too many. */
bool prefix_modes_parse(const char *text, struct prefix_modes *modes);
/* Returns the mode of the longest prefix of the read's key, or `otherwise` if no prefix matches. If the keys have
 * different modes, the read is linearizable. The caller must have checked the arity. */
const struct read_mode *prefix_modes_find(const struct prefix_modes *modes, const struct store_command *command,
                                          const struct iovec *argv, unsigned argc, const struct read_mode *otherwise);

#endif
