#include "consensus/repair/plan.h"

#include <stdlib.h>

/* For one term: the entries with which a log that this node can assemble may end. */
struct reach {
    struct log_range range;
    uint64_t own_last;        /* if `is_own`: the last of these entries that is in this node's log */
    bool is_own;              /* this node's log has some of these entries */
    const struct reach *prev; /* otherwise: the term that this one follows */
};

struct search {
    struct log_range *offers; /* the ranges of all sources, sorted by term and first entry */
    size_t n_offers;
    struct reach *reaches; /* sorted by term */
    size_t n_reaches;
};

struct repair_log repair_log_of(const struct wal *wal, uint64_t from, uint64_t to,
                                struct log_range ranges[REPAIR_RANGES_MAX])
{
    size_t at = REPAIR_RANGES_MAX;

    for (uint64_t last = to; at > 0 && last >= from && last != UINT64_MAX; last = ranges[at].first - 1) {
        const uint64_t term = wal_term_of(wal, last),
                       begins = last >= wal_first(wal) ? wal_term_first(wal, last) : last;
        const uint64_t first = wal_term_of(wal, from) == term ? from : begins;
        const uint64_t prev_term = first > 0 ? wal_term_of(wal, first - 1) : 0;
        ranges[--at] = (struct log_range){term, first, last, prev_term != term ? prev_term : 0};
    }
    return (struct repair_log){ranges + at, REPAIR_RANGES_MAX - at};
}

bool repair_source_has(const struct repair_source *source, const struct log_range *wanted)
{
    for (size_t i = 0; i < source->n; i++) {
        const struct log_range *range = &source->ranges[i];
        if (range->term == wanted->term && range->first <= wanted->first && wanted->first <= range->last) {
            return true;
        }
    }
    return false;
}

static int offer_compare(const void *a, const void *b)
{
    const struct log_range *x = a, *y = b;

    return x->term != y->term ? (x->term < y->term ? -1 : 1) : (x->first > y->first) - (x->first < y->first);
}

/* The term that has the entry before `offer`, if an obtainable log can end with that entry. */
static const struct reach *find_before(const struct search *s, const struct log_range *offer)
{
    for (size_t i = s->n_reaches; i-- > 0;) {
        const struct log_range *range = &s->reaches[i].range;
        if (range->term == offer->prev_term) {
            return range->first < offer->first && offer->first - 1 <= range->last ? &s->reaches[i] : NULL;
        }
    }
    return NULL;
}

/* Add a term, whose offers are [from, to). `own` may be NULL. */
static void add_term(struct search *s, const struct log_range *own, size_t from, size_t to)
{
    struct reach reach = {.is_own = own != NULL};

    if (own != NULL) {
        reach.range = *own;
        reach.own_last = own->last;
    }
    for (size_t i = from; i < to && !reach.is_own && reach.prev == NULL; i++) {
        reach.prev = find_before(s, &s->offers[i]);
        reach.range = s->offers[i];
        reach.range.last = reach.range.first - 1;
    }
    if (!reach.is_own && reach.prev == NULL) {
        return;
    }
    for (size_t i = from; i < to; i++) {
        const struct log_range *offer = &s->offers[i];
        if (offer->first <= reach.range.last + 1 && offer->last > reach.range.last) {
            reach.range.last = offer->last;
        }
    }
    if (reach.range.last >= reach.range.first) {
        s->reaches[s->n_reaches++] = reach;
    }
}

static void add_terms(struct search *s, const struct repair_log *own)
{
    size_t mine = 0, from = 0;

    while (mine < own->n || from < s->n_offers) {
        const bool is_own = mine < own->n && (from == s->n_offers || own->ranges[mine].term <= s->offers[from].term);
        const uint64_t term = is_own ? own->ranges[mine].term : s->offers[from].term;
        size_t to = from;
        while (to < s->n_offers && s->offers[to].term == term) {
            to++;
        }
        add_term(s, is_own ? &own->ranges[mine++] : NULL, from, to);
        from = to;
    }
}

/* Walk back from the highest term to where its log diverges from this node's. */
static bool find_step(const struct search *s, struct repair_step *step)
{
    const struct reach *reach = &s->reaches[s->n_reaches - 1];
    const struct log_position target = {reach->range.term, reach->range.last};
    uint64_t last = target.index;

    if (reach->is_own && reach->own_last == last) {
        return false;
    }
    while (!reach->is_own && !(reach->prev->is_own && reach->range.first - 1 <= reach->prev->own_last)) {
        last = reach->range.first - 1;
        reach = reach->prev;
    }
    const uint64_t term = reach->range.term;
    step->target = target;
    step->wanted = reach->is_own ? (struct log_range){term, reach->own_last + 1, last, term}
                                 : (struct log_range){term, reach->range.first, last, reach->range.prev_term};
    return true;
}

bool repair_next_step(const struct repair_log *own, const struct repair_source *sources, size_t n_sources,
                      struct repair_step *step)
{
    static const struct log_range origin;
    const struct repair_log log = own->n > 0 ? *own : (struct repair_log){&origin, 1};
    struct search s = {0};
    size_t n = 0;
    bool found = false;

    for (size_t i = 0; i < n_sources; i++) {
        n += sources[i].n;
    }
    s.offers = malloc((n + 1) * sizeof *s.offers);
    s.reaches = malloc((n + log.n) * sizeof *s.reaches);
    if (s.offers != NULL && s.reaches != NULL) {
        for (size_t i = 0; i < n_sources; i++) {
            for (size_t k = 0; k < sources[i].n; k++) {
                s.offers[s.n_offers++] = sources[i].ranges[k];
            }
        }
        qsort(s.offers, s.n_offers, sizeof *s.offers, offer_compare);
        add_terms(&s, &log);
        found = s.n_reaches > 0 && find_step(&s, step);
    }
    free(s.offers);
    free(s.reaches);
    return found;
}
