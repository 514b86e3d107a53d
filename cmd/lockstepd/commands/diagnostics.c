/* MODULE and LOLWUT: tools ask for them when they connect. What they ask about does not exist here, so there is nothing
 * to tell. */
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/calls/table.h"

void run_module_list(struct call *call)
{
    resp_write_array(call->out, 0);
}

void run_lolwut(struct call *call)
{
    call_bulk_text(call, "Redis ver. " REDIS_VERSION "\n");
}
