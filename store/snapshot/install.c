/* Installs a loaded snapshot: a store takes the dataset of the one that the loader has filled (store/snapshot.h). */
#include <assert.h>
#include <string.h>

#include "store/keyspace/mutation.h"
#include "store/keyspace/state.h"
#include "store/merge/hooks.h"
#include "store/plant.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/snapshot.h"

void store_displace(struct store *store, struct store *loading)
{
    assert(!store->running.applying);
    keyspace_drop(store, loading != NULL ? loading->memory : NULL);
    merge_replace(store, NULL);
    parts_fini(&store->parts);
}

void store_replace(struct store *store, struct store *loaded)
{
    assert(!store->running.applying);
    keyspace_replace(store, loaded);
    settings_replace(&store->settings, &loaded->settings);
    prefixes_replace(&store->prefixes, &loaded->prefixes);
    slots_attach(store, loaded->slots);
    loaded->slots = NULL;
    merge_replace(store, loaded);
    search_replace(store, loaded);
    script_texts_replace(&store->scripts, &loaded->scripts);
    if (store->tokens.n_fills == 0 || !STORE_PLANT(STORE_PLANT_INSTALL_KEEPS_FILLS)) {
        tokens_replace(&store->tokens, &loaded->tokens);
    }
    store->stamps = loaded->stamps;
    parts_fini(&store->parts);
    store->parts = loaded->parts;
    loaded->parts = (struct parts){.data = NULL};
    store->revision = loaded->revision;
    store->time_ms = loaded->time_ms;
    store->format_level = loaded->format_level;
    store->n_collections = loaded->n_collections;
    store->n_chunked = loaded->n_chunked;
    store->compressed = loaded->compressed;
    store->n_protected = loaded->n_protected;
    memcpy(store->protected, loaded->protected, sizeof store->protected);
    mutation_replaced(store);
    store_free(loaded);
}
