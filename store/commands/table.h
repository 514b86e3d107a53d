/* Inside store/: finds a command by its number, which stands for the command in log entries (docs/internals/FORMATS.md,
 * section Entry). Constant data. Any thread. */
#ifndef LOCKSTEP_STORE_COMMANDS_TABLE_H
#define LOCKSTEP_STORE_COMMANDS_TABLE_H

#include "store/command.h"

#define COMMAND_NUMBERS 1024u
extern const struct store_command *commands_by_number[COMMAND_NUMBERS];

/* Returns the command with this number, or NULL if there is none. */
static inline const struct store_command *command_by_number(unsigned number)
{
    return number < COMMAND_NUMBERS ? commands_by_number[number] : NULL;
}

#endif
