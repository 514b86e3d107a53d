#include "cmd/lockstepd/node/bootstrap/twin.h"

#include <inttypes.h>

#include "cmd/lockstepd/config/config.h"
#include "cmd/lockstepd/util/small_file.h"

static const char file_name[] = "twin";

/* A wrong clock can hide a twin, but can't stop the older cluster: a twin has no claim on that cluster's nodes. */
bool twin_is_detected(const struct history_id *own, const struct twin_witness *w)
{
    return own->is_implicit && history_ids_differ(own->id, w->history) && w->has_same_initial_members &&
           w->claims_this_node && !w->was_met && history_id_created_s(w->history) < history_id_created_s(own->id);
}

static void advise(const char *dir, char *text)
{
    (void)snprintf(text, CONFIG_ERROR_MAX,
                   "this node has founded a second cluster while it had no data, and the first one still exists. To "
                   "rejoin that, move the data directory aside (`lockstep dump` reads it), and start with the option "
                   "spare. To keep this data instead, stop the other cluster for good, and remove %.160s/%s",
                   dir, file_name);
}

void twin_mark(const char *dir, const struct twin_witness *w, char *text)
{
    char line[64];

    (void)snprintf(line, sizeof line, "node %" PRIu64 " has the history %016" PRIx64 "\n", w->id, w->history);
    (void)small_file_write(dir, file_name, line); /* without the file, the node stops when it meets the witness again */
    advise(dir, text);
}

bool twin_is_marked(const char *dir, char *text)
{
    const bool is_marked = small_file_exists(dir, file_name);

    if (is_marked) {
        advise(dir, text);
    }
    return is_marked;
}
