#include "consensus/integrity/digests.h"

#include "consensus/entries/export.h"
#include "consensus/replica/internal.h"

uint32_t replica_digests_formula(const struct replica *r)
{
    return r->config.fsm->digest_formula != 0 ? r->config.fsm->digest_formula : 1;
}

static struct digest_point digest_now(const struct replica *r)
{
    return (struct digest_point){.index = r->apply.index,
                                 .digest = r->config.fsm->digest(r->config.fsm->ctx),
                                 .formula = replica_digests_formula(r)};
}

static void watch_done(struct replica_digest_watch *watch, const struct digest_point *point)
{
    watch->digest = point->digest;
    watch->formula = point->formula;
    watch->done = true;
}

static void answer_watches(struct replica *r)
{
    for (struct replica_digest_watch *w = r->digests.watches; w != NULL; w = w->next) {
        if (w->index == r->apply.index && !w->done) {
            const struct digest_point now = digest_now(r);
            watch_done(w, &now);
        }
    }
}

void replica_digests_applied(struct replica *r)
{
    struct replica_digests *d = &r->digests;

    if (r->apply.index % DIGESTS_EVERY == 0) {
        d->points[d->next++ % DIGESTS_KEPT] = digest_now(r);
    }
    if (d->watches != NULL) {
        answer_watches(r);
    }
}

struct digest_point replica_digests_newest(const struct replica *r)
{
    return r->digests.points[(r->digests.next + DIGESTS_KEPT - 1) % DIGESTS_KEPT];
}

/* Returns the digest at `index`, or NULL if that index is no checkpoint, or is not kept any more. */
static const struct digest_point *find(const struct replica *r, uint64_t index)
{
    for (unsigned i = 0; i < DIGESTS_KEPT; i++) {
        if (r->digests.points[i].index == index && index != 0) {
            return &r->digests.points[i];
        }
    }
    return NULL;
}

bool replica_digests_compare(const struct replica *r, const struct digest_point *theirs, uint64_t *own)
{
    const struct digest_point *point = find(r, theirs->index);

    if (point == NULL || (point->formula != theirs->formula && !PLANT(PLANT_DIGEST_FORMULA))) {
        return false;
    }
    *own = point->digest;
    return true;
}

void replica_digests_forget(struct replica *r)
{
    for (unsigned i = 0; i < DIGESTS_KEPT; i++) {
        r->digests.points[i] = (struct digest_point){0};
    }
    r->digests.next = 0;
}

bool replica_digest_watch(struct replica *r, struct replica_digest_watch *watch, uint64_t index)
{
    *watch = (struct replica_digest_watch){.index = index};
    if (r->dead || !r->started || index < r->apply.index + replica_lacks_dataset(r)) {
        const struct digest_point *point = r->started ? find(r, index) : NULL;
        if (point != NULL) {
            watch_done(watch, point);
        }
        return watch->done;
    }
    if (index == r->apply.index) {
        const struct digest_point now = digest_now(r);
        watch_done(watch, &now);
        return true;
    }
    watch->next = r->digests.watches;
    r->digests.watches = watch;
    return true;
}

void replica_digest_unwatch(struct replica *r, struct replica_digest_watch *watch)
{
    struct replica_digest_watch **at = &r->digests.watches;

    while (*at != NULL && *at != watch) {
        at = &(*at)->next;
    }
    if (*at != NULL) {
        *at = (*at)->next;
    }
}
