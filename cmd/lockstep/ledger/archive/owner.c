#include "cmd/lockstep/ledger/archive/owner.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/continuity/continuity.h"

#define STEM "owner-"
#define SUFFIX ".json"

static void name_cb(void *ctx, const char *rest, uint64_t stamp)
{
    struct owner *newest = ctx, owner = {0};
    char *end;
    (void)stamp;
    owner.number = strtoull(rest, &end, 10);
    owner.history_id = *end == '-' ? strtoull(end + 1, &end, 16) : 0;
    if (strcmp(end, SUFFIX) == 0 &&
        (owner.number != newest->number ? owner.number > newest->number : owner.history_id > newest->history_id)) {
        *newest = owner;
    }
}

bool owner_read(struct segments *segments, struct owner *owner)
{
    *owner = (struct owner){0};
    return storage_list_stem(&segments->storage, STEM, name_cb, owner) || segments_fail_storage(segments);
}

static bool owner_write(struct segments *segments, struct owner owner)
{
    char name[SEGMENT_NAME_MAX], text[] = "{\"type\":\"owner\"}\n";
    snprintf(name, sizeof name, STEM "%06" PRIu64 "-%016" PRIx64 SUFFIX, owner.number, owner.history_id);
    return segments_add_file(segments, name, &(struct lines){.data = text, .len = strlen(text)});
}

bool owner_check(struct segments *segments, enum owner_claim claim, struct owner *checked)
{
    const struct history_id live = ledger_client_history_id(segments->client);
    const uint64_t own = live.id != 0 ? live.id : checked->history_id;
    struct owner owner;
    if (!owner_read(segments, &owner) ||
        (live.id != 0 && live.id != owner.history_id &&
         claim >= (owner.history_id == 0 ? OWNER_IF_NONE : OWNER_ALWAYS) &&
         !(owner_write(segments, (struct owner){owner.number + 1, live.id}) && owner_read(segments, &owner)))) {
        return false;
    }
    if (own == owner.history_id || owner.history_id == 0) {
        *checked = owner;
        return true;
    }
    if (live.id == 0) {
        ledger_client_fail(
            segments->client,
            "can't tell whether this cluster owns %s: the first shard is down, or below feature level 10, or "
            "the user may not run LOCKSTEP STATUS",
            segments->storage.name);
        segments->client->is_transient = true;
        return false;
    }
    struct continuity stored = {.what = segments->storage.name,
                                .id = owner.history_id,
                                .remedy = "A copy of a ledger needs an archive of its own. If this ledger has replaced "
                                          "the original, run the command with --once --adopt"};
    (void)continuity_compare(&stored, &live);
    return ledger_client_fail(segments->client, "%s", stored.message);
}
