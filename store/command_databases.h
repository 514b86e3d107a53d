/* Finds the databases that a call names besides the selected one. Constant data. Any thread. */
#ifndef LOCKSTEP_STORE_COMMAND_DATABASES_H
#define LOCKSTEP_STORE_COMMAND_DATABASES_H

#include "store/store.h"

#define COMMAND_DATABASES 2u

/* Lists the databases that MOVE, COPY or SWAPDB names, and returns their number; 0 for other commands. An argument that
 * is not a valid database number is left out, since such a call changes nothing. */
unsigned command_databases(const struct store_command *command, const struct iovec *argv, unsigned argc,
                           unsigned databases[COMMAND_DATABASES]);

#endif
