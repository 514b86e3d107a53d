#include "store/division.h"

#include <assert.h>

#include "base/number.h"
#include "store/arg.h"
#include "store/guards/idmp_record.h"
#include "store/keyspace/keys.h"
#include "store/merge/hooks.h"
#include "store/merge/slots/handover.h"
#include "store/plant.h"
#include "store/search/hooks.h"
#include "store/slots/table.h"
#include "store/succession.h"
#include "store/tier/hooks.h"
#include "store/tier/lookup.h"
#include "store/value/value.h"

bool store_division_has(const struct store *store, const struct slot_set *slots)
{
    for (unsigned slot = 0; store->slots != NULL && slot < KEY_SLOTS; slot++) {
        const enum store_slot_state state = store_slot_state(store, slot);
        if (slot_set_has(slots, slot) && (state == STORE_SLOT_AWAY || state == STORE_SLOT_ARRIVING)) {
            return false;
        }
    }
    return true;
}

struct taking {
    struct store *to, *from;
    const struct slot_set *slots;
};

/* An idempotency record that lacks the full name of its first key is copied to all shards. */
static void take_idmp_record(void *ctx, struct key *key)
{
    const struct taking *t = ctx;
    const struct iovec subject = idmp_record_subject(key);
    const bool tells = subject.iov_len > 0 && subject.iov_len < IDMP_RECORD_SUBJECT_MAX;

    if ((!tells || slot_set_has(t->slots, store_key_slot(t->from, subject))) && !keyspace_is_dead(t->from, key) &&
        keyspace_find_any(t->to, key_name(key)) == NULL) {
        keyspace_import(t->to, key, false);
    }
}

static void take_key(void *ctx, struct key *key)
{
    const struct taking *t = ctx;
    const struct iovec name = key_name(key);
    const unsigned slot = slots_slot_in(t->from->slots, t->to->selected, name);
    const bool is_wanted =
        slot != STORE_NO_SLOT && (slot_set_has(t->slots, slot) || STORE_PLANT(STORE_PLANT_RESTORE_TAKES_HIDDEN));

    /* A scan may visit a key twice. */
    if (is_wanted && keyspace_find_any(t->to, name) == NULL) {
        const struct key *opened = tier_open(t->from, key);
        keyspace_import(t->to, opened, false);
        handover_count_key(t->to, opened, 1);
        if (key_large(opened) != NULL) {
            keyspace_own_tree(t->to, name, t->from);
        }
        tier_close(t->from, key, opened);
        if (t->to->local.tier != NULL) {
            tier_command_ended(t->to);
        }
    }
}

/* Scripts that don't fit are left out: their clients get -NOSCRIPT, and send them again. */
static void take_scripts(struct store *to, const struct store *from, enum script_origin origin)
{
    struct script_text text, known;

    for (unsigned i = 0; script_texts_at(&from->scripts, i, &text); i++) {
        if (text.origin == origin && !script_texts_find(&to->scripts, text.name, &known) &&
            to->scripts.bytes + script_text_bytes(&text) <= max_u64(from->scripts.bytes, SCRIPT_TEXTS_BYTES_MAX) &&
            (origin != SCRIPT_INDEX || search_adopt(to, &text))) {
            script_texts_put(&to->scripts, &text);
        }
    }
}

bool store_division_take(struct store *to, struct store *from, const struct slot_set *slots, bool is_first)
{
    struct taking taking = {.to = to, .from = from, .slots = slots};
    struct store_setting setting;
    struct store_prefix row;
    const uint64_t revision = to->revision;

    assert(to->slots == NULL);
    if (handover_divide(to, from, slots, is_first) != NULL) {
        return false;
    }
    for (unsigned i = 0; i < from->n_databases; i++) {
        const struct table *table = database_table(from, i);
        uint64_t scan_cursor = 0;
        if (table->n_keys == 0) {
            continue;
        }
        database_select(to, i);
        do {
            scan_cursor = table_scan(table, scan_cursor, i == DATABASE_IDMP ? take_idmp_record : take_key, &taking);
        } while (scan_cursor != 0);
    }
    database_select(to, 0);
    for (unsigned i = 0; is_first && settings_at(&from->settings, i, &setting); i++) {
        settings_put(&to->settings, &setting);
    }
    for (unsigned i = 0; is_first && prefixes_at(&from->prefixes, i, &row); i++) {
        prefixes_put(&to->prefixes, &row);
    }
    if (is_first) {
        take_scripts(to, from, SCRIPT_LIBRARY);
        take_scripts(to, from, SCRIPT_INDEX);
    }
    take_scripts(to, from, SCRIPT_LOADED);
    to->revision = revision > from->revision ? revision : from->revision; /* imported keys keep their revisions */
    to->time_ms = to->time_ms > from->time_ms ? to->time_ms : from->time_ms;
    store_succession_inherit(to, from);
    tokens_raise(&to->tokens, from->tokens.last);
    if (to->merge != NULL) {
        merge_entry_end(to);
    }
    return true;
}

bool store_division_set(struct store *store, const char *name, const char *text)
{
    struct store_setting setting = {.name = arg_of(name), .value = arg_of(text), .type = STORE_SETTING_TEXT};

    settings_remove(&store->settings, setting.name);
    if (text[0] == '\0') {
        return true;
    }
    if (store->settings.bytes + setting_bytes(&setting) > STORE_SETTINGS_BYTES_MAX) {
        return false;
    }
    setting.revision = ++store->revision;
    assert(setting_is_valid(&setting));
    settings_put(&store->settings, &setting);
    return true;
}

void store_division_own(struct store *store, unsigned shard, unsigned n_shards, const struct together *together)
{
    uint8_t owners[KEY_SLOTS];

    assert(shard < n_shards);
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        owners[slot] = (uint8_t)store_division_owner(slot, n_shards);
    }
    store_division_assign(store, shard, owners, together);
}

void store_division_assign(struct store *store, unsigned shard, const uint8_t owners[KEY_SLOTS],
                           const struct together *together)
{
    struct slots *slots = slots_new(shard);

    slots->together = *together;
    for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
        slots->owners[slot] = owners[slot];
        slots->epochs[slot] = 1;
    }
    slots_attach_counted(store, slots);
}

void store_division_show(struct store *store, const struct slot_set *shown)
{
    if (store->slots != NULL) {
        struct slots *slots = slots_new(0);
        slots->together = store->slots->together;
        for (unsigned slot = 0; slot < KEY_SLOTS; slot++) {
            slots->epochs[slot] = slot_set_has(shown, slot);
        }
        slots_attach_counted(store, slots);
    }
}
