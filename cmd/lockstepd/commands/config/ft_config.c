/* FT.CONFIG: RediSearch's names for GET and SET of the option search-default-dialect. */
#include <inttypes.h>
#include <stdio.h>

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/commands/config/config_set.h"
#include "cmd/lockstepd/session/session.h"
#include "store/search.h"

#define DIALECT "DEFAULT_DIALECT"

/* As in RediSearch, `*` is the only pattern, and an unknown option gives an empty reply. */
void run_ft_config_get(struct call *call)
{
    const size_t n = arg_is(call->argv[2], DIALECT) || arg_is(call->argv[2], "*");
    char value[24];

    if (call->proto > 2) {
        resp_write_map(call->out, call->proto, n);
    } else {
        resp_write_array(call->out, n);
    }
    if (n == 0) {
        return;
    }
    if (call->proto <= 2) {
        resp_write_array(call->out, 2);
    }
    (void)snprintf(value, sizeof value, "%" PRIu64, call->session->owner->config->search_dialect);
    call_bulk_text(call, DIALECT);
    call_bulk_text(call, value);
}

/* A call that has to wait is run again with the option's own name. */
void run_ft_config_set(struct call *call)
{
    const struct iovec argv[] = {call->argv[0], call->argv[1], arg_of(STORE_SEARCH_DIALECT), call->argv[3]};
    struct call as_config = *call;

    if (!arg_is(call->argv[2], DIALECT) && !arg_is(call->argv[2], STORE_SEARCH_DIALECT)) {
        call_error(call, "ERR Invalid option: only " DIALECT " is supported");
        return;
    }
    as_config.argv = argv;
    run_config_set(&as_config);
}
