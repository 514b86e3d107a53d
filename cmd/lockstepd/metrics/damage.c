#include "cmd/lockstepd/metrics/damage.h"

#include <stdio.h>

#include "cmd/lockstepd/node/small_files/damage.h"

static enum replica_repair_state state_of(const struct group_sample *g)
{
    return group_is_retired(g->group) ? REPAIR_NONE : g->damage.state;
}

const struct group_sample *damage_worst(const struct group_sample *g, unsigned n)
{
    const struct group_sample *worst = g;

    for (unsigned i = 1; i < n; i++) {
        worst = state_of(&g[i]) > state_of(worst) ? &g[i] : worst;
    }
    return worst;
}

enum replica_repair_state damage_state(const struct group_sample *g, unsigned n)
{
    return state_of(damage_worst(g, n));
}

uint64_t damage_recent_repairs(const struct group_sample *g, unsigned n)
{
    uint64_t most = 0;

    for (unsigned i = 0; i < n; i++) {
        most = !group_is_retired(g[i].group) && g[i].damage.recent > most ? g[i].damage.recent : most;
    }
    return most;
}

struct metric_value damage_scrub_age_s(const struct group_sample *g, unsigned n)
{
    uint64_t oldest_us = 0;
    bool has_group = false;

    for (unsigned i = 0; i < n; i++) {
        if (!group_is_retired(g[i].group)) {
            oldest_us = g[i].damage.scrub_age_us > oldest_us ? g[i].damage.scrub_age_us : oldest_us;
            has_group = true;
        }
    }
    return has_group && oldest_us != UINT64_MAX
               ? (struct metric_value){.kind = METRIC_NUMBER, .number = oldest_us / 1000000}
               : (struct metric_value){.kind = METRIC_UNKNOWN};
}

uint64_t damage_files(const struct sample *s)
{
    const char *path;
    uint64_t n = small_files_damaged(&path);

    for (unsigned i = 0; i < s->n_groups; i++) {
        n += s->groups[i].damage.found;
    }
    return n;
}

const char *damage_text(struct sample *s)
{
    const struct group_sample *g = damage_worst(s->groups, s->n_groups);
    const char *path;

    for (unsigned i = 0; i < s->n_groups && g->damage.found == 0; i++) {
        g = &s->groups[i];
    }
    if (g->damage.found > 0) {
        const char *name = group_name(g->group);
        (void)snprintf(s->text, sizeof s->text, "%s%s%.230s", name, name[0] != '\0' ? ": " : "", g->damage.last);
        return s->text;
    }
    (void)small_files_damaged(&path);
    return path;
}
