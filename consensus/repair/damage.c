#include "consensus/repair/damage.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "consensus/replica/internal.h"

/* After this many repairs in a row, a start repairs only if the last one is this old. */
#define ENDLESS_REPAIRS 16u
#define ENDLESS_S 3600u

void replica_damage_found(struct replica *r, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(r->damage.last, sizeof r->damage.last, format, args);
    va_end(args);
    r->damage.found++;
    replica_print(r, 0, "DAMAGE: %s", r->damage.last);
}

static uint64_t now_s(const struct replica *r)
{
    return r->env->ops->wall_ms(r->env) / 1000;
}

/* True if the last repair was within `seconds` of now. The wall clock may have jumped either way. */
static bool was_repaired_within(const struct replica *r, uint64_t seconds)
{
    const uint64_t then = r->votes.state.repaired_s, now = now_s(r);

    return r->votes.state.repairs > 0 && (now > then ? now - then : then - now) < seconds;
}

void replica_damage_count_repair(struct replica *r)
{
    struct slots_state *state = &r->votes.state;

    state->repairs = was_repaired_within(r, DAMAGE_REPEAT_S) ? state->repairs + 1 : 1;
    state->repaired_s = now_s(r);
    if (state->repairs > 1) {
        replica_print(r, 0, "this node's files were damaged %u times in a row, less than a day apart: replace its disk",
                      state->repairs);
    }
}

bool replica_damage_is_endless(const struct replica *r)
{
    return r->votes.state.repairs >= ENDLESS_REPAIRS && was_repaired_within(r, ENDLESS_S);
}

void replica_damage_info(const struct replica *r, struct replica_damage_info *info)
{
    *info = (struct replica_damage_info){.state = replica_is_healing(r) ? REPAIR_HEALING : REPAIR_NONE,
                                         .found = r->damage.found,
                                         .recent = was_repaired_within(r, DAMAGE_REPEAT_S) ? r->votes.state.repairs : 0,
                                         .floor = r->votes.state.floor};
    memcpy(info->last, r->damage.last, sizeof info->last);
    if (replica_is_in_conflict(r)) {
        info->state = REPAIR_CONFLICT;
        info->floor = (struct log_position){0};
    } else if (replica_is_repairing(r)) {
        replica_exchange_info(r, info);
    }
    replica_scrub_info(r, info);
}
