/* Turns the reply of FT.INFO, in RESP2, back into the FT.CREATE of that index. Options that Lockstep lacks are kept, so
 * that the cluster refuses the index instead of creating another one. Pure. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_SERVERS_INDEX_INFO_H
#define LOCKSTEP_LOCKSTEP_REDIS_SERVERS_INDEX_INFO_H

#include <sys/uio.h>

#include "cmd/lockstep/client/reply.h"

#define INDEX_INFO_ARGS_MAX 4096u

/* The arguments are borrowed from the reply and from the struct. */
struct index_command {
    struct iovec argv[INDEX_INFO_ARGS_MAX];
    unsigned argc;
    struct reply_cursor aliases; /* the index's aliases, which only Lockstep lists */
    /* private */
    char numbers[INDEX_INFO_ARGS_MAX][24];
};

/* Builds the command from the reply's elements at `info`. Fails if they have another shape, or too many arguments. */
bool index_info_read(struct index_command *command, struct reply_cursor info);

#endif
