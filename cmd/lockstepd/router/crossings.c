#include "cmd/lockstepd/router/crossings.h"

#include <assert.h>

/* After two declines in a row a script goes to the coordinator for this many runs. Further declines double that. */
#define RUNS_FIRST 4u
#define RUNS_MAX 64u

/* The row of a script, or CROSSINGS_MAX if it has none. */
static unsigned find(const struct crossings *c, uint32_t script)
{
    unsigned i = 0;

    assert(script != 0);
    while (i < CROSSINGS_MAX && c->rows[i].script != script) {
        i++;
    }
    return i;
}

bool crossings_has(const struct crossings *c, uint32_t script)
{
    return find(c, script) < CROSSINGS_MAX;
}

bool crossings_expect(const struct crossings *c, uint32_t script)
{
    const unsigned i = find(c, script);

    return i < CROSSINGS_MAX && c->rows[i].runs_left > 0;
}

void crossings_declined(struct crossings *c, uint32_t script)
{
    const unsigned i = find(c, script);

    if (i == CROSSINGS_MAX) {
        c->rows[c->n_added++ % CROSSINGS_MAX] = (struct crossing){.script = script};
    }
    struct crossing *row = &c->rows[find(c, script)];
    row->runs_left = row->runs_next;
    row->runs_next = (uint16_t)(row->runs_next == 0         ? RUNS_FIRST
                                : row->runs_next < RUNS_MAX ? 2u * row->runs_next
                                                            : RUNS_MAX);
}

void crossings_executed(struct crossings *c, uint32_t script, bool at_coordinator)
{
    const unsigned i = find(c, script);

    if (i < CROSSINGS_MAX && !at_coordinator) {
        c->rows[i] = (struct crossing){.script = script};
    } else if (i < CROSSINGS_MAX && c->rows[i].runs_left > 0) {
        c->rows[i].runs_left--;
    }
}
