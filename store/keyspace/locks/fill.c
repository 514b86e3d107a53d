/* Tokens and fills, as commands use them. */
#include "base/levels.h"
#include "store/command.h"
#include "store/keyspace/key.h"
#include "store/keyspace/mutation.h"
#include "store/keyspace/put.h"
#include "store/keyspace/state.h"

uint64_t keyspace_new_token(struct store *store)
{
    return tokens_next(&store->tokens, store->time_ms);
}

void keyspace_set_lock(struct store *store, struct iovec name, struct iovec token, uint64_t deadline_ms)
{
    const struct put_value value = {
        .type = (enum keyspace_type)KEY_LOCK, .deadline_ms = deadline_ms, .pieces = &token, .n = 1};
    put_new(store, name, &value, STORE_EVENT_SET);
}

bool keyspace_is_lock(const struct key *key)
{
    return key_type_exact(key) == KEY_LOCK;
}

bool keyspace_filler(const struct store *store, struct iovec name, uint64_t *token, uint64_t *until_ms)
{
    const struct fill *fill = fill_find(&store->tokens, store->selected, name);
    if (fill != NULL) {
        *token = fill->token;
        *until_ms = fill->until_ms;
    }
    return fill != NULL;
}

uint64_t keyspace_fill(struct store *store, struct iovec name, uint64_t until_ms)
{
    const uint64_t token = keyspace_new_token(store);
    fill_begin(&store->tokens, store->selected, name, token, until_ms);
    mutation_fill(store, name, false);
    return token;
}

static void end_fill(struct store *store, struct iovec name)
{
    if (fill_end(&store->tokens, store->selected, name)) {
        mutation_fill(store, name, true);
    }
}

void keyspace_remove(struct store *store, struct iovec name, struct key *key)
{
    if (key != NULL) {
        keyspace_delete(store, key, STORE_EVENT_DEL);
    } else {
        end_fill(store, name);
        if (store->local.uses != NULL) {
            uses_note_deletion(store, table_hash(&store->table, name.iov_base, name.iov_len));
        }
    }
}

bool keyspace_store_nothing(struct store *store, struct iovec name)
{
    struct key *old = keyspace_find(store, name);
    if (old != NULL || store->running.level >= LEVEL_REFUSALS) {
        keyspace_remove(store, name, old);
    }
    return old != NULL;
}

bool keyspace_has_fills(const struct store *store)
{
    return store->tokens.forget_ms != 0;
}

void keyspace_end_fills(struct store *store)
{
    if (keyspace_has_fills(store)) {
        fills_end_all(&store->tokens);
        mutation_fill(store, (struct iovec){0}, true);
    }
}
