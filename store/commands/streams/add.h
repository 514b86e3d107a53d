/* Inside store/: the arguments of XADD, for code that needs them without executing it. */
#ifndef LOCKSTEP_STORE_COMMANDS_STREAMS_ADD_H
#define LOCKSTEP_STORE_COMMANDS_STREAMS_ADD_H

#include "store/commands/call.h"

/* The positions of XADD's options in argv. The arguments are not validated. */
struct stream_addition_layout {
    unsigned id;   /* the index of the id, which the fields follow */
    unsigned idmp; /* index of IDMP or IDMPAUTO, which two more arguments follow; 0: there is none */
    bool trims;
};
struct stream_addition_layout stream_addition_layout(const struct iovec *argv, unsigned argc);

#endif
