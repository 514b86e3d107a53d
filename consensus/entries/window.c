#include "consensus/entries/window.h"

#include "base/number.h"
#include "consensus/replica/internal.h"

/* What each group may always have in flight is a part of the window, up to a maximum. */
#define FREE_PART 16u
#define FREE_BYTES_MAX ((uint64_t)512 * 1024)

void replica_window_join(struct replica *r)
{
    if (r->config.windows != NULL) {
        r->window.next = r->config.windows->first;
        r->config.windows->first = r;
    }
}

void replica_window_leave(struct replica *r)
{
    if (r->config.windows == NULL) {
        return;
    }
    struct replica **link = &r->config.windows->first;
    while (*link != r) {
        link = &(*link)->window.next;
    }
    *link = r->window.next;
}

static struct window_use use_of(struct replica *r, uint64_t destination)
{
    if (r->dead || !r->started) {
        return (struct window_use){0};
    }
    return destination == WINDOW_APPLY ? replica_apply_window_use(r) : replica_replicate_window_use(r, destination);
}

static bool fits(struct replica *r, uint64_t destination, uint64_t bytes, uint64_t ticket)
{
    const struct replica_windows *w = r->config.windows;
    const uint64_t free_bytes = min_u64(w->bytes / FREE_PART, FREE_BYTES_MAX);
    uint64_t all = 0;

    if (use_of(r, destination).bytes + bytes < free_bytes) {
        return true;
    }
    for (struct replica *each = w->first; each != NULL; each = each->window.next) {
        const struct window_use use = use_of(each, destination);
        if (each != r && use.ticket != 0 && (ticket == 0 || use.ticket < ticket)) {
            return false;
        }
        all += use.bytes >= free_bytes ? use.bytes : 0;
    }
    return all == 0 || all + bytes <= w->bytes;
}

bool replica_window_admits(struct replica *r, uint64_t destination, uint64_t bytes, uint64_t *ticket)
{
    struct replica_windows *w = r->config.windows;
    const bool admits = w == NULL || w->bytes == 0 || fits(r, destination, bytes, *ticket);

    *ticket = admits ? 0 : *ticket != 0 ? *ticket : ++w->tickets;
    return admits;
}

uint64_t replica_windows_due_bytes(const struct replica_windows *w)
{
    uint64_t bytes = 0;

    for (const struct replica *r = w->first; r != NULL; r = r->window.next) {
        bytes += replica_due_bytes(r);
    }
    return bytes;
}
