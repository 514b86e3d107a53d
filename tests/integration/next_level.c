/* A server that understands one feature level more than the released one, and does nothing with it: what a rolling
 * upgrade is rehearsed with. Linked in place of consensus/members/feature_level.c. */
#include "consensus/members/feature_level.h"
#include "store/commands/call.h"

const uint32_t feature_level_max = 13;

void cmd_incr(struct store_call *call);

/* In place of store/commands/poison.c: this version has mended the bug. */
void cmd_poison(struct store_call *call)
{
    cmd_incr(call);
}
