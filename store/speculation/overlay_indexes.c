#include "store/speculation/overlay_indexes.h"

#include <stdlib.h>

#include "store/arg.h"
#include "store/entry/allocate.h"
#include "store/keyspace/state.h"
#include "store/search/definition.h"
#include "store/search/hooks.h"

void overlay_indexes_changed(struct overlay *o, struct overlay_name *touched, const struct store_change *change)
{
    struct overlay_indexes *indexes = &o->indexes;

    if (o->beneath->local.search == NULL) {
        return;
    }
    const uint64_t before = touched->changed || touched->database != 0 ? touched->indexed_bytes
                                                                       : search_key_bytes(o->beneath, change->name);
    touched->indexed_bytes = search_measure_key(&indexes->measure, o->beneath, change->name,
                                                store_has_indexes(o->store) ? change->key : NULL, o->store->time_ms);
    indexes->document_bytes += (int64_t)touched->indexed_bytes - (int64_t)before;
    store_add_work(o->store, indexes->measure.work);
}

/* The store beneath may have millions of documents, so they are hidden instead of deleted. */
static void delete_documents_cb(void *ctx, const struct search_definition *definition)
{
    struct overlay *o = ctx;

    o->indexes.deleted = o->indexes.deleted != NULL ? o->indexes.deleted : must_calloc(1, sizeof(struct buffer));
    for (unsigned i = 0; i < definition->about.n_prefixes; i++) {
        buffer_add_fixed(o->indexes.deleted, o->origins[0], 1);
        buffer_add_fixed(o->indexes.deleted, definition->type, 1);
        buffer_add_text(o->indexes.deleted, definition->about.prefixes[i]);
    }
    o->copying = true;
    for (size_t i = 0; i < o->names_capacity; i++) {
        const struct overlay_name *touched = &o->names[i];
        struct key *key = touched->at != 0 && touched->database == o->origins[0]
                              ? keyspace_find(o->store, (struct iovec){o->bytes + touched->at - 1, touched->len})
                              : NULL;
        if (key != NULL && key_type(key) == definition->type && search_definition_covers(definition, key_name(key))) {
            keyspace_delete(o->store, key, STORE_EVENT_DEL);
        }
        (void)keyspace_should_continue(o->store, KEYSPACE_WORK_KEY);
    }
    o->copying = false;
}

bool overlay_indexes_hide(const struct overlay *o, unsigned database, const struct key *key)
{
    bool hides = false;

    for (struct reader r = reader_of(buffer_bytes(o->indexes.deleted)); reader_has_more(&r) && !hides;) {
        const uint64_t in_database = take_fixed(&r, 1), type = take_fixed(&r, 1);
        hides =
            arg_begins_with(key_name(key), take_text(&r, SIZE_MAX)) && in_database == database && type == key_type(key);
        store_add_work(o->store, KEYSPACE_WORK_KEY / 16);
    }
    return hides;
}

/* Scripts and definitions share one limit, so all texts are copied. */
void overlay_indexes_copy(struct overlay *o)
{
    struct script_text text;

    if (o->view.delete_documents != NULL) {
        return;
    }
    o->is_refused = !o->state.reserve_mapping(o->view.speculation, o->beneath->scripts.bytes);
    if (o->is_refused) {
        return;
    }
    for (unsigned i = 0; script_texts_at(&o->beneath->scripts, i, &text); i++) {
        if (text.origin != SCRIPT_INDEX || (o->store->has_indexes_beneath && search_adopt(o->store, &text))) {
            script_texts_put(&o->store->scripts, &text);
        }
    }
    o->store->has_indexes_beneath = false;
    o->view.delete_documents = delete_documents_cb;
}

void overlay_indexes_clear(struct overlay *o)
{
    if (o->beneath->local.search != NULL || o->view.delete_documents != NULL) {
        search_replace(o->store, NULL);
        search_measure_clear(&o->indexes.measure);
        if (o->indexes.deleted != NULL) {
            buffer_fini(o->indexes.deleted);
            free(o->indexes.deleted);
        }
        o->indexes = (struct overlay_indexes){0};
        o->view.delete_documents = NULL;
    }
}
