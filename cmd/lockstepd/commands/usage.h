/* The arguments of a command as text for people: "<key> <value> [NX|XX] [GET]". Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_USAGE_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_USAGE_H

#include "store/command.h"

#define USAGE_TEXT_MAX 1024u

/* Formats the arguments after the command's name; "" if there are none. */
void command_usage(const struct store_command *command, char text[USAGE_TEXT_MAX]);

#endif
