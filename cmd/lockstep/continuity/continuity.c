#include "cmd/lockstep/continuity/continuity.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

#include "cmd/lockstep/continuity/internal.h"

enum continuity_result continuity_say(struct continuity *c, enum continuity_result verdict, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(c->message, sizeof c->message, format, args);
    va_end(args);
    return verdict;
}

enum continuity_result continuity_adopt(struct continuity *c, const char *evidence)
{
    if (c->live.id == 0) {
        return continuity_say(
            c, CONTINUITY_ADOPTED,
            "%s is taken to be of this cluster%s. The cluster has no history id that could prove it: `lockstep "
            "upgrade` gives it one",
            c->what, evidence);
    }
    return continuity_say(c, CONTINUITY_ADOPTED,
                          "%s has no history id, and is taken to be of this cluster's, %016" PRIx64 "%s", c->what,
                          c->live.id, evidence);
}

enum continuity_result continuity_compare(struct continuity *c, const struct history_id *live)
{
    const time_t drawn_s = (time_t)history_id_created_s(live->id);
    char drawn[40];

    c->live = *live;
    c->message[0] = '\0';
    switch (history_id_compare(live, c->id)) {
    case HISTORY_SAME:
        return CONTINUITY_SAME;
    case HISTORY_DESCENDANT:
        return continuity_say(c, CONTINUITY_FORKED,
                              "%s is of the history %016" PRIx64
                              ", from which the cluster was restored or recovered after entry %" PRIu64 ". %s",
                              c->what, c->id, live->index, c->remedy);
    case HISTORY_DIFFERENT:
        (void)strftime(drawn, sizeof drawn, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&drawn_s, &(struct tm){0}));
        return continuity_say(c, CONTINUITY_FOREIGN,
                              "%s is of another cluster, or this one was set up anew: its history is %016" PRIx64
                              ", and the cluster's is %016" PRIx64 ", since %s. %s",
                              c->what, c->id, live->id, drawn, c->remedy);
    case HISTORY_UNKNOWN:
        break;
    }
    if (c->id == 0) {
        return continuity_adopt(c, "");
    }
    return continuity_say(c, CONTINUITY_UNKNOWN,
                          "%s is of the history %016" PRIx64
                          ", and the node names none: it is starting, or its cluster was set up anew",
                          c->what, c->id);
}
