/* Inside store/search/: periodic work on the indexes that no query waits for. */
#ifndef LOCKSTEP_STORE_SEARCH_MAINTENANCE_H
#define LOCKSTEP_STORE_SEARCH_MAINTENANCE_H

#include "store/search/catalog.h"

/* Every 100 ms or so, and not while work is paused: frees what is unused, and keeps the graphs growing. The store has
 * indexes. */
void search_maintenance(struct store *store);

#endif
