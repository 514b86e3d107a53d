#include "store/speculation/last_uses.h"

#include <stdlib.h>

#include "base/number.h"
#include "store/command.h"
#include "store/commands/growth.h"
#include "store/idmp.h"

#define HASHES_MAX (UINT64_C(1) << 20)

struct visit {
    struct last_uses *uses;
    struct overlay *overlay;
    unsigned at, database;
};

static unsigned *last_use(const struct visit *v, struct iovec name)
{
    return &v->uses->by_hash[store_key_hash(v->overlay->store, name) % v->uses->n_hashes];
}

static void note_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    (void)use;
    *last_use(v, name) = v->at;
}

static void forget_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    (void)use;
    if (*last_use(v, name) <= v->at) {
        overlay_forget(v->overlay, v->database, name);
    }
}

void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at)
{
    if (uses->n_hashes == 0) {
        const bool keeps_replies = store_request_has_idmp(transaction);
        uses->n_hashes = min_u64(store_request_bytes(transaction), HASHES_MAX);
        uses->by_hash = calloc(uses->n_hashes, sizeof *uses->by_hash);
        for (unsigned i = at; i < transaction->n_commands && uses->by_hash != NULL; i++) {
            const struct store_request r = store_request_at(transaction, i);
            /* Most reads don't run, and EXPIRE adds less than its own record, whether or not it finds the key. */
            const bool is_skipped =
                !keeps_replies && ((r.command->flags & COMMAND_READ) != 0 ? !growth_reads_many(&r)
                                                                          : r.command->growth == growth_deadline);
            const bool names_all = is_skipped || store_command_keys(r.command, r.argv, r.argc, note_cb,
                                                                    &(struct visit){uses, overlay, i, 0});
            uses->last_unnamed = names_all ? uses->last_unnamed : i;
        }
    }
    for (; uses->by_hash != NULL && at >= uses->last_unnamed && uses->n_done <= at; uses->n_done++) {
        const struct store_request r = store_request_at(transaction, uses->n_done);
        (void)store_command_keys(r.command, r.argv, r.argc, forget_cb, &(struct visit){uses, overlay, at, r.database});
    }
}

void last_uses_clear(struct last_uses *uses)
{
    free(uses->by_hash);
    *uses = (struct last_uses){0};
}
