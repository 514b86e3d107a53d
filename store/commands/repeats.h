/* Inside store/: bounds the work of commands that name the same key many times. */
#ifndef LOCKSTEP_STORE_COMMANDS_REPEATS_H
#define LOCKSTEP_STORE_COMMANDS_REPEATS_H

#include "store/commands/call.h"

/* Most bytes that one command may read again because it names keys several times. Without this bound, a small command
 * that names a large key 100,000 times would keep all nodes busy for hours. Commands with up to REPEATS_FREE keys
 * aren't checked. */
#define REPEATS_BYTES_MAX (16u * 1024 * 1024)
#define REPEATS_FREE 16u

/* Checks the `n` keys from argv[first] on against the bound. Returns false after an error reply. */
bool repeats_ok(struct store_call *call, unsigned first, unsigned n);

#endif
