#include "cmd/topology/report/node_damage.h"

#include <string.h>

#include "cmd/topology/report/object.h"

const char *node_repair_name(enum replica_repair_state repair)
{
    static const char *const names[] = {
        [REPAIR_NONE] = "none",       [REPAIR_HEALING] = "healing", [REPAIR_FETCHING] = "fetching",
        [REPAIR_WAITING] = "waiting", [REPAIR_STUCK] = "stuck",     [REPAIR_CONFLICT] = "conflict"};

    return names[repair];
}

/* Reads the repair state. A state that only a later version knows counts as one with a vote floor. */
enum replica_repair_state node_repair_read(const json_t *object)
{
    const char *name = json_string_value(json_object_get(object, "repair"));

    for (enum replica_repair_state state = REPAIR_NONE; state <= REPAIR_CONFLICT; state++) {
        if (name == NULL || strcmp(name, node_repair_name(state)) == 0) {
            return state;
        }
    }
    return REPAIR_FETCHING;
}

struct node_damage node_damage_read(const json_t *root)
{
    const json_t *object = json_object_get(root, "damage"), *age = json_object_get(object, "scrub_age_s");
    struct node_damage damage = {.is_known = object != NULL,
                                 .repair = node_repair_read(object),
                                 .files = (uint64_t)object_integer(object, "files"),
                                 .recent_repairs = (uint64_t)object_integer(object, "recent_repairs"),
                                 .is_scrubbed = json_is_integer(age),
                                 .scrub_age_s = (uint64_t)json_integer_value(age)};

    object_copy_text(object, "last", damage.last, sizeof damage.last);
    return damage;
}

json_t *node_damage_json(const struct node_damage *damage)
{
    if (!damage->is_known) {
        return json_null();
    }
    return json_pack("{s:s, s:I, s:I, s:o?, s:o}", "repair", node_repair_name(damage->repair), "files",
                     (json_int_t)damage->files, "recent_repairs", (json_int_t)damage->recent_repairs, "last",
                     damage->files > 0 ? json_string(damage->last) : NULL, "scrub_age_s",
                     damage->is_scrubbed ? json_integer((json_int_t)damage->scrub_age_s) : json_null());
}
