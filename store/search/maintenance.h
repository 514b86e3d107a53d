/* Inside store/search/: periodic work on the indexes that no query waits for. */
#ifndef LOCKSTEP_STORE_SEARCH_MAINTENANCE_H
#define LOCKSTEP_STORE_SEARCH_MAINTENANCE_H

#include "store/search/catalog.h"

/* Frees unused memory, and keeps the graphs growing. Call every 100 ms or so if the store has indexes, but not while
 * work is paused. */
void search_maintenance(struct store *store);

#endif
