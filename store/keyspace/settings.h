/* Inside store/: the table of settings (store/settings.h), sorted by name. Owns names and values; knows nothing of
 * revisions and commands. */
#ifndef LOCKSTEP_STORE_KEYSPACE_SETTINGS_H
#define LOCKSTEP_STORE_KEYSPACE_SETTINGS_H

#include "store/settings.h"

/* Begins the name of a conversion's marker (store/conversion.h). */
#define SETTINGS_MARKER "converting-"

struct setting;

struct settings {
    /* public, read only */
    size_t bytes;     /* the size, as STORE_SETTINGS_BYTES_MAX counts them */
    uint64_t digests; /* sum of the digests of all settings; 0 without any */
    unsigned n_markers;
    /* private */
    struct setting **at;
    unsigned n, capacity;
};

void settings_fini(struct settings *settings);
/* Takes the settings of `other`, which is left empty. */
void settings_replace(struct settings *settings, struct settings *other);

/* True if the setting's name and value are within bounds, and a number is well-formed. */
bool setting_is_valid(const struct store_setting *setting);
/* Returns what a setting adds to settings.bytes. */
size_t setting_bytes(const struct store_setting *setting);
/* Adds a valid setting, or changes its value. Aborts when memory is exhausted: a replica that skips an operation has
 * diverged. */
void settings_put(struct settings *settings, const struct store_setting *setting);
/* Does nothing if there is no such setting. */
void settings_remove(struct settings *settings, struct iovec name);
bool settings_find(const struct settings *settings, struct iovec name, struct store_setting *setting);
bool settings_at(const struct settings *settings, unsigned i, struct store_setting *setting);

#endif
