#include "store/speculation/last_uses.h"

#include <limits.h>
#include <stdlib.h>

#include "base/number.h"
#include "store/command.h"
#include "store/commands/growth.h"
#include "store/idmp.h"

#define HASHES_MAX (UINT64_C(1) << 20)
#define HAS_RUN UINT_MAX

/* The commands that name the keys of one hash. */
struct key_uses {
    unsigned last;  /* the last one that must run in its turn */
    unsigned first; /* of the list of those that may run ahead; 0: none */
};

struct visit {
    struct last_uses *uses;
    struct overlay *overlay;
    unsigned at, database;
    bool is_optional; /* the command needs no value, so it is no reason to keep a key that nothing else uses */
    unsigned n_keys;
    struct key_uses *of_key;
};

static struct key_uses *uses_of(const struct visit *v, struct iovec name)
{
    return &v->uses->by_hash[store_key_hash(v->overlay->store, name) % v->uses->n_hashes];
}

static void count_cb(void *ctx, struct iovec name, unsigned use)
{
    struct visit *v = ctx;
    (void)use;
    v->n_keys++;
    v->of_key = uses_of(v, name);
}

static void note_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    struct key_uses *key = uses_of(v, name);
    (void)use;
    if (key->last == 0 && (!v->is_optional || key->first != 0)) {
        key->last = v->at;
    }
}

/* Call for the commands from the last to the first. */
static void note_command(struct visit *v, const struct store_request *r)
{
    struct last_uses *uses = v->uses;

    if (!store_command_keys(r->command, r->argv, r->argc, count_cb, v)) {
        uses->last_unnamed = uses->last_unnamed != 0 ? uses->last_unnamed : v->at;
    } else if (uses->next != NULL && v->n_keys == 1 && v->of_key->last == 0) {
        uses->next[v->at] = v->of_key->first;
        v->of_key->first = v->at;
    } else {
        v->is_optional =
            uses->next != NULL && r->command->cross == CROSS_SPLIT && (r->command->flags & COMMAND_IGNORES_VALUES) != 0;
        (void)store_command_keys(r->command, r->argv, r->argc, note_cb, v);
    }
}

static void note_commands(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                          unsigned at)
{
    const bool keeps_replies = store_request_has_idmp(transaction);

    uses->n_hashes = min_u64(store_request_bytes(transaction), HASHES_MAX);
    uses->by_hash = calloc(uses->n_hashes, sizeof *uses->by_hash);
    uses->next = uses->run_ahead != NULL ? calloc(transaction->n_commands, sizeof *uses->next) : NULL;
    for (unsigned i = transaction->n_commands - 1; i > at && uses->by_hash != NULL; i--) {
        const struct store_request r = store_request_at(transaction, i);
        /* Most reads don't run, and EXPIRE adds less than its own record, whether or not it finds the key. */
        const bool is_skipped = (r.command->flags & COMMAND_READ) != 0
                                    ? !growth_reads_many(&r)
                                    : r.command->growth == growth_deadline && uses->next == NULL;
        if (keeps_replies || !is_skipped) {
            note_command(&(struct visit){.uses = uses, .overlay = overlay, .at = i}, &r);
        }
    }
}

static void forget_cb(void *ctx, struct iovec name, unsigned use)
{
    const struct visit *v = ctx;
    struct last_uses *uses = v->uses;
    struct key_uses *key = uses_of(v, name);
    (void)use;
    if (key->last > v->at) {
        return;
    }
    while (key->first != 0) {
        const unsigned at = key->first;
        key->first = uses->next[at];
        if (at > v->at) {
            uses->run_ahead(uses->ctx, at);
            uses->next[at] = HAS_RUN;
        }
    }
    overlay_forget(v->overlay, v->database, name);
}

void last_uses_forget(struct last_uses *uses, struct overlay *overlay, const struct store_request *transaction,
                      unsigned at)
{
    if (uses->n_hashes == 0) {
        note_commands(uses, overlay, transaction, at);
    }
    for (; uses->by_hash != NULL && at >= uses->last_unnamed && uses->n_done <= at; uses->n_done++) {
        const struct store_request r = store_request_at(transaction, uses->n_done);
        (void)store_command_keys(r.command, r.argv, r.argc, forget_cb,
                                 &(struct visit){.uses = uses, .overlay = overlay, .at = at, .database = r.database});
    }
}

bool last_uses_ran_ahead(const struct last_uses *uses, unsigned at)
{
    return uses->next != NULL && uses->next[at] == HAS_RUN;
}

void last_uses_clear(struct last_uses *uses)
{
    free(uses->by_hash);
    free(uses->next);
    *uses = (struct last_uses){0};
}
