/* Inside store/: finds a command by its number, which stands for the command in log entries (docs/internals/FORMATS.md,
 * section Entry). Constant data. Any thread. */
#ifndef LOCKSTEP_STORE_COMMANDS_TABLE_H
#define LOCKSTEP_STORE_COMMANDS_TABLE_H

#include "store/command.h"

/* NULL: no such number. */
const struct store_command *command_by_number(unsigned number);

#endif
