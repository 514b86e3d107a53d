/* MODULE and LOLWUT: tools ask for them when they connect. */
#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/calls/modules.h"

void run_module_list(struct call *call)
{
    modules_write_list(call->out, call->proto);
}

void run_lolwut(struct call *call)
{
    call_bulk_text(call, "Redis ver. " REDIS_VERSION "\n");
}
