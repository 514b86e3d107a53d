/* The write that DEBUG POISON logs. It stands for a command with a fatal bug. It is alone in this file, so that tests
 * can link a version without the bug in its place. */
#include <stdlib.h>

#include "store/commands/call.h"

void cmd_poison(struct store_call *call)
{
    (void)call;
    abort();
}
