/* Inside store/: checks that a change of several settings fits the size limit. Replaced values free their space. */
#ifndef LOCKSTEP_STORE_COMMANDS_SETTINGS_SETTINGS_SPACE_H
#define LOCKSTEP_STORE_COMMANDS_SETTINGS_SETTINGS_SPACE_H

#include "store/keyspace/settings.h"

struct settings_space {
    size_t freed, added; /* bytes, as settings.bytes counts them */
};

/* Counts the size of a new value. */
void settings_space_add(struct settings_space *space, const struct store_setting *setting);
/* Counts the freed size of `old`, the value of the setting `names[i]`, unless an earlier name is the same. The names
 * are `step` arguments apart. */
void settings_space_remove(struct settings_space *space, const struct store_setting *old, const struct iovec *names,
                           unsigned i, unsigned step);
/* True if after the change all settings fit into STORE_SETTINGS_BYTES_MAX, with `left` bytes to spare. A snapshot with
 * more can't be loaded. A change that doesn't increase the size always fits. */
bool settings_space_is_enough(const struct settings_space *space, const struct settings *settings, size_t left);

#endif
