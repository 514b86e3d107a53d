#include "cmd/lockstepd/node/groups/lost/successors.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/files/merge_uuid.h"
#include "cmd/lockstepd/executor/set_setting.h"
#include "cmd/lockstepd/node/groups/additions.h"
#include "cmd/lockstepd/util/uuid.h"
#include "store/settings.h"

/* A successor can be lost and replaced, too. This bounds the length of such a chain. */
#define GENERATIONS_MAX 64u
#define NAME_BYTES 64u
#define VALUE_BYTES 64u

static const char *const steps[] = {
    [SUCCESSOR_CLOSE] = "successor-of-", [SUCCESSOR_SOURCE] = "source-of-", [SUCCESSOR_FOLLOW] = "followers-of-"};

/* --- Records ------------------------------------------------------------------------------------------------------ */

static void name_of(enum successor_stage step, const char *uuid, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "%s%s", steps[step], uuid);
}

static bool read_record(struct group *group, enum successor_stage step, const uint8_t uuid[16], char value[VALUE_BYTES])
{
    char name[NAME_BYTES], text[UUID_TEXT_BYTES];
    struct store_setting setting;

    uuid_format(uuid, text);
    name_of(step, text, name);
    if (!store_setting_find(group_store(group), name, &setting) || setting.value.iov_len >= VALUE_BYTES) {
        return false;
    }
    memcpy(value, setting.value.iov_base, setting.value.iov_len);
    value[setting.value.iov_len] = '\0';
    return true;
}

/* --- What they say ------------------------------------------------------------------------------------------------ */

/* What the groups have recorded about one step. */
struct decision {
    char value[VALUE_BYTES];
    unsigned weight; /* the record's weight (see weigh), or 0 if no group has a record */
    bool by_all;     /* every group that is not lost itself has a record */
};

/* The weight of a group's record when records conflict. A lost group's record counts less, since it may be stale. A
 * record counts most if the successor that it names has a source already, and so may be running. */
static unsigned weigh(struct node *node, struct group *group, enum successor_stage step, const char *value)
{
    unsigned weight = group_is_retired(group) ? 1 : 2;
    char uuid_text[UUID_TEXT_BYTES], source[VALUE_BYTES];
    uint8_t uuid[16];

    if (step != SUCCESSOR_CLOSE || sscanf(value, "%32s", uuid_text) != 1 || !uuid_parse(uuid_text, uuid)) {
        return weight;
    }
    for (unsigned k = 0; k < node_groups(node); k++) {
        if (read_record(node_group(node, k), SUCCESSOR_SOURCE, uuid, source)) {
            return weight + 2;
        }
    }
    return weight;
}

/* Several operators may recover a group at once. Then the groups may have recorded different values, and none of them
 * ever changes. So when each group has a record, all nodes see the same records, and choose the same one: the heaviest,
 * and of several the one whose text comes first. Group `i`, which is the lost one, is left out. */
static struct decision find_decision(struct node *node, unsigned i, enum successor_stage step, const uint8_t uuid[16])
{
    struct decision d = {.by_all = true};
    char value[VALUE_BYTES];

    for (unsigned k = 0; k < node_groups(node); k++) {
        struct group *group = node_group(node, k);
        if (k == i) {
            continue;
        }
        if (!read_record(group, step, uuid, value)) {
            d.by_all = d.by_all && (group_is_retired(group) || addition_is_orphaned(node, k));
            continue;
        }
        const unsigned weight = weigh(node, group, step, value);
        if (weight > d.weight || (weight == d.weight && strcmp(value, d.value) < 0)) {
            d.weight = weight;
            memcpy(d.value, value, sizeof value);
        }
    }
    return d;
}

/* Find the group that replaces the one with `uuid`. */
static bool next(struct node *node, unsigned i, const uint8_t uuid[16], struct successor *s)
{
    const struct decision d = find_decision(node, i, SUCCESSOR_CLOSE, uuid);
    char text[UUID_TEXT_BYTES];

    if (d.weight == 0 || sscanf(d.value, "%32s %16s", text, s->home) != 2 || !uuid_parse(text, s->uuid)) {
        return false;
    }
    s->is_agreed = d.by_all;
    return true;
}

bool successor_find(struct node *node, unsigned i, struct successor *s)
{
    memcpy(s->uuid, group_uuid(node_group(node, i)), sizeof s->uuid);
    s->generations = 0;
    s->has_ended = false;
    while (s->generations < GENERATIONS_MAX && !s->has_ended) {
        uint8_t uuid[16];
        memcpy(uuid, s->uuid, sizeof uuid);
        if (!next(node, i, uuid, s)) {
            break;
        }
        s->generations++;
        s->has_ended = merge_uuid_is_tombstone(s->uuid);
    }
    if (s->generations == 0) {
        return false;
    }
    const struct decision source = find_decision(node, i, SUCCESSOR_SOURCE, s->uuid);
    s->source = 0;
    s->runs = false;
    if (source.weight > 0 && sscanf(source.value, "%" SCNu64, &s->source) == 1) {
        s->is_agreed = s->is_agreed && source.by_all;
        s->runs = find_decision(node, i, SUCCESSOR_FOLLOW, s->uuid).weight > 0;
    }
    return true;
}

bool successor_comes_after(struct node *node, const uint8_t early[16], const uint8_t late[16])
{
    struct successor s;

    memcpy(s.uuid, early, sizeof s.uuid);
    for (unsigned n = 0; n < GENERATIONS_MAX && memcmp(s.uuid, late, sizeof s.uuid) != 0; n++) {
        uint8_t uuid[16];
        memcpy(uuid, s.uuid, sizeof uuid);
        if (!next(node, node_groups(node), uuid, &s)) { /* no group is left out */
            return false;
        }
    }
    return true;
}

bool successor_record(struct node *node, struct group *group, enum successor_stage step, const char *uuid,
                      const char *value)
{
    char name[NAME_BYTES];
    struct decision d = {.weight = 0};
    uint8_t bytes[16];

    if (uuid_parse(uuid, bytes)) {
        d = find_decision(node, node_groups(node), step, bytes); /* other groups may have decided already */
    }
    name_of(step, uuid, name);
    return executor_set_text(group_executor(group), "absent", name, d.weight > 0 ? d.value : value, EXECUTOR_DROP);
}

bool successor_is_recorded(struct group *group, const uint8_t uuid[16])
{
    char value[VALUE_BYTES];

    return read_record(group, SUCCESSOR_CLOSE, uuid, value);
}

uint32_t successor_share_recipient(struct group *group, const uint8_t uuid[16])
{
    char value[VALUE_BYTES];
    uint32_t heir = 0;

    if (read_record(group, SUCCESSOR_CLOSE, uuid, value) && merge_uuid_text_is_tombstone(value)) {
        (void)sscanf(value, "%*32s " MERGE_TOMBSTONE_RECIPIENT "%8" SCNx32, &heir);
    }
    return heir;
}

bool successor_is_tombstone(struct group *group, const uint8_t uuid[16])
{
    char value[VALUE_BYTES], text[UUID_TEXT_BYTES];
    uint8_t at[16];

    memcpy(at, uuid, sizeof at);
    for (unsigned n = 0; n < GENERATIONS_MAX && !merge_uuid_is_tombstone(at); n++) {
        if (!read_record(group, SUCCESSOR_CLOSE, at, value) || sscanf(value, "%32s", text) != 1 ||
            !uuid_parse(text, at)) {
            return false;
        }
    }
    return merge_uuid_is_tombstone(at);
}

void successor_follow(struct group *group, uint8_t uuid[16], char home[CONFIG_REGION_MAX + 1], uint64_t *source)
{
    char value[VALUE_BYTES], text[UUID_TEXT_BYTES];

    for (unsigned n = 0; n < GENERATIONS_MAX && read_record(group, SUCCESSOR_CLOSE, uuid, value); n++) {
        if (sscanf(value, "%32s %16s", text, home) != 2 || !uuid_parse(text, uuid)) {
            return;
        }
        *source = 0;
        if (read_record(group, SUCCESSOR_SOURCE, uuid, value)) {
            (void)sscanf(value, "%" SCNu64, source);
        }
    }
}

bool successor_is_followed(struct group *group, const uint8_t uuid[16])
{
    char value[VALUE_BYTES];

    return read_record(group, SUCCESSOR_FOLLOW, uuid, value);
}

void successors_tick(struct node *node)
{
    struct successor s;

    for (unsigned i = 0; i < node_groups(node); i++) {
        struct group *group = node_group(node, i);
        if (!successor_find(node, i, &s)) {
            continue;
        }
        if (!group_is_retired(group)) {
            node_log(node, LOG_LEVEL_WARNING, "%s: %s", group_name(group),
                     s.has_ended ? "this group has ended, since its region was lost or removed"
                                 : "this group was lost, and a new one replaces it. `lockstep region recover` brings "
                                   "it to this node");
        }
        group_retire_for_good(group); /* an earlier retirement may have been only temporary */
    }
}
