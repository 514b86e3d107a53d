#include "cmd/lockstepd/session/groups/reload.h"

#include "cmd/lockstepd/calls/command.h"
#include "cmd/lockstepd/node/merge/autonomy.h"
#include "cmd/lockstepd/session/session.h"
#include "store/libraries.h"

/* True if some group has no leader and all replicas have the library. If one lacks it, an earlier load failed half-way
 * and its retry must not succeed. A replica that has had no leader since the start proves nothing. */
static bool is_redundant_in_partition(struct node *node, struct iovec text)
{
    bool is_cut_off = false;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        const bool has_leader = executor_has_leader(group_executor(group));
        if ((has_leader || replica_fresh_us(group_replica(group)) != 0) &&
            !store_has_library(group_store(group), text)) {
            return false;
        }
        is_cut_off = is_cut_off || !has_leader;
    }
    return is_cut_off;
}

bool reload_answer_if_redundant(struct session *s, const struct client_request *r, struct resp_buffer *out)
{
    const bool replaces = r->argc == 4 && arg_is(r->argv[2], "replace");
    const struct iovec text = r->argv[r->argc - 1];
    struct store_library library;
    bool found = false;

    if ((r->argc != 3 && !replaces) || !arg_is(r->argv[0], "function") || !arg_is(r->argv[1], "load")) {
        return false;
    }
    struct group *own = autonomy_group(s->owner->node);
    if (own == NULL || !group_is_current(own) || !is_redundant_in_partition(s->owner->node, text)) {
        return false;
    }
    for (unsigned cursor = 0; !found && store_library_next(group_store(own), &cursor, &library);) {
        found = arg_equal(library.text, text);
    }
    if (found && replaces) {
        resp_write_bulk(out, library.name.iov_base, library.name.iov_len);
    } else if (found) {
        call_error(&(struct call){.session = s, .out = out}, "ERR Library '%.*s' already exists",
                   (int)library.name.iov_len, (const char *)library.name.iov_base);
    }
    return found;
}
