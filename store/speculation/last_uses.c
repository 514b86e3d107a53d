#include "store/speculation/last_uses.h"

#include <stdlib.h>

#include "base/number.h"
#include "store/command.h"
#include "store/commands/growth.h"
#include "store/idmp.h"

#define HASHES_MAX (UINT64_C(1) << 20)

struct use_link {
    unsigned at, next;
};

/* A visit of the keys of the command at `at`. */
struct visit {
    struct last_uses *uses;
    struct overlay *overlay;
    const struct store_request *transaction;
    unsigned at;
    const struct run_ahead *ahead;
    bool is_optional; /* the command needs no value, so it is no reason to keep a key that nothing else uses */
    bool is_ready;    /* no earlier command on its keys is left */
};

/* Calls `each` for the command's keys. Returns false if the command may also use keys that it does not name. */
static bool visit_keys(struct visit *v, void (*each)(void *ctx, struct iovec name, unsigned use))
{
    const struct store_request r = store_request_at(v->transaction, v->at);
    return store_command_keys(r.command, r.argv, r.argc, each, v);
}

static unsigned *list_of(const struct visit *v, struct iovec name)
{
    return &v->uses->first_by_hash[store_key_hash(v->overlay->store, name) % v->uses->n_hashes];
}

/* --- The lists ---------------------------------------------------------------------------------------------------- */

static void note_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    struct last_uses *uses = v->uses;
    unsigned *first = list_of(v, name);
    (void)use;
    if (*first != 0 ? uses->links[*first].at != v->at : !v->is_optional) {
        uses->links[++uses->n_links] = (struct use_link){v->at, *first};
        *first = uses->n_links;
    }
}

/* Records which keys the command uses. Call this for the commands in reverse order. */
static void note_command(struct visit *v, bool keeps_replies)
{
    struct last_uses *uses = v->uses;
    const struct store_request r = store_request_at(v->transaction, v->at);
    /* Most reads don't run, and EXPIRE adds less than its own record, whether or not it finds the key. A flush needs no
     * key that no later command names. */
    const bool is_skipped = (r.command->flags & COMMAND_READ) != 0
                                ? !keeps_replies && !growth_reads_many(v->overlay->beneath, &r)
                            : uses->is_by_key ? store_command_has(r.command, TRAIT_BULK_DELETE) && uses->n_links == 0
                                              : !keeps_replies && r.command->growth == growth_deadline;

    v->is_optional =
        uses->is_by_key && r.command->cross == CROSS_SPLIT && (r.command->flags & COMMAND_IGNORES_VALUES) != 0;
    if (!is_skipped && !visit_keys(v, note_cb) && uses->last_unnamed == 0) {
        uses->last_unnamed = v->at;
    }
}

static void make_lists(struct visit v)
{
    struct last_uses *uses = v.uses;
    const unsigned n = v.transaction->n_commands, now = v.at;
    const bool keeps_replies = store_request_has_idmp(v.transaction);
    size_t n_arguments = 1;

    for (unsigned i = now + 1; i < n; i++) {
        n_arguments += v.transaction->commands[i].argc;
    }
    uses->n_hashes = min_u64(store_request_bytes(v.transaction), HASHES_MAX);
    uses->first_by_hash = calloc(uses->n_hashes, sizeof *uses->first_by_hash);
    uses->links = calloc(n_arguments, sizeof *uses->links);
    uses->queue = calloc(n, sizeof *uses->queue);
    if (uses->first_by_hash != NULL && uses->links != NULL && uses->queue != NULL) {
        uses->has_run_ahead = calloc(n, sizeof *uses->has_run_ahead);
    }
    for (v.at = n - 1; v.at > now && uses->has_run_ahead != NULL; v.at--) {
        note_command(&v, keeps_replies);
    }
}

/* Returns the first command that names the key and has not run, or 0 if there is none. */
static unsigned next_use(const struct visit *v, struct iovec name)
{
    const struct last_uses *uses = v->uses;
    unsigned *first = list_of(v, name);

    while (*first != 0 && (uses->links[*first].at < uses->next || uses->has_run_ahead[uses->links[*first].at])) {
        *first = uses->links[*first].next;
    }
    return uses->links[*first].at;
}

/* --- Freeing keys ------------------------------------------------------------------------------------------------- */

static void check_ready_cb(void *ctx, struct iovec name, unsigned use)
{
    struct visit *v = ctx;
    const unsigned at = next_use(v, name);
    (void)use;
    v->is_ready = v->is_ready && (at == 0 || at >= v->at);
}

static void forget_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    struct last_uses *uses = v->uses;
    struct visit next = {uses, v->overlay, v->transaction, next_use(v, name), .is_ready = true};
    (void)use;
    if (next.at == 0) {
        overlay_forget(v->overlay, v->transaction->commands[v->at].database, name);
    } else if (uses->is_by_key && visit_keys(&next, check_ready_cb) && next.is_ready) {
        v->ahead->run(v->ahead->ctx, next.at);
        uses->has_run_ahead[next.at] = true;
        uses->queue[uses->n_run++] = next.at;
    }
}

void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at, const struct run_ahead *ahead)
{
    struct visit v = {.uses = uses, .overlay = overlay, .transaction = transaction, .at = at, .ahead = ahead};

    if (uses->n_hashes == 0) {
        make_lists(v);
    }
    for (; uses->has_run_ahead != NULL && uses->next <= at; uses->next++) {
        if (!uses->has_run_ahead[uses->next]) {
            uses->queue[uses->n_run++] = uses->next;
        }
    }
    while (at >= uses->last_unnamed && uses->n_done < uses->n_run) {
        v.at = uses->queue[uses->n_done++];
        (void)visit_keys(&v, forget_cb);
    }
}

bool last_uses_ran_ahead(const struct last_uses *uses, unsigned at)
{
    return uses->has_run_ahead != NULL && uses->has_run_ahead[at];
}

void last_uses_clear(struct last_uses *uses)
{
    free(uses->first_by_hash);
    free(uses->links);
    free(uses->has_run_ahead);
    free(uses->queue);
    *uses = (struct last_uses){0};
}
