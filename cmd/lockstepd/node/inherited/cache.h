/* The file `inherited` in the first group's folder: the cluster's settings as this node has last seen them. A node
 * needs some of them before it has read its log, such as ports. A node that joins has no log yet, so it asks a member.
 * Blocking. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_INHERITED_CACHE_H
#define LOCKSTEP_LOCKSTEPD_NODE_INHERITED_CACHE_H

#include "cmd/lockstepd/node/inherited/lines.h"

/* Reads the file into `text`, which is "" if there is no file, or if it can't be understood. */
void inherited_cache_read(const char *folder, char text[LINES_BYTES]);
/* Writes the file. Returns false and sets errno on failure. */
bool inherited_cache_write(const char *folder, const char *text);
/* Gives `config` the cached value of each setting that it does not name. Call it once, before the loop runs. */
void inherited_cache_apply(struct config *config, const char *folder);

#endif
