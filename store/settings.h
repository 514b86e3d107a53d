/* Settings of the whole cluster: named values that are part of the dataset. They change through entries of the log, so
 * they are equal on all replicas, and snapshots and backups hold them. FLUSHALL keeps them. The store's owner defines
 * the names, the allowed values and the defaults. The store itself reads only the limits of OBJECT ENCODING
 * (store/commands/keys/encoding.c) and `databases`, the number of databases that clients can use.
 *
 * The commands that change them are for the node itself, not for clients:
 *
 *   lockstep.settings WHEN NAME TYPE VALUE [NAME TYPE VALUE]...
 *   lockstep.users NAME REVISION RULES [NAME REVISION RULES]...
 *
 * WHEN is `always`, or `absent` to leave alone those that have a value. From LEVEL_SETTINGS_WHEN on, it may
 * be `remove` to delete those that have the given values, or `bound` for numbers that must not fall while a
 * transaction is prepared. TYPE is `number` or `text`. All change at once, under one revision.
 *
 * Each user of the cluster (cmd/lockstepd/acl/) has a setting whose name is STORE_USER_PREFIX and the user's name. The
 * second command changes them only if all still have the REVISION that the sender has read. 0 stands for no user. Empty
 * RULES remove a user. Format: docs/internals/FORMATS.md, section Settings. */
#ifndef LOCKSTEP_STORE_SETTINGS_H
#define LOCKSTEP_STORE_SETTINGS_H

#include "store/store.h"

#define STORE_SETTINGS_COMMAND "lockstep.settings"
#define STORE_USER_PREFIX "user-"
#define STORE_USER_CHANGED "TRYAGAIN the user was changed at the same time: not changed, retry"

/* Bounds, in bytes. */
#define STORE_SETTING_NAME_MAX 128u /* the minimum is 1 */
#define STORE_SETTING_VALUE_MAX 3968u
#define STORE_USER_NAME_MAX (STORE_SETTING_NAME_MAX - (sizeof STORE_USER_PREFIX - 1))
#define STORE_SETTINGS_BYTES_MAX (1024u * 1024) /* for all names and values, plus 32 for each setting */

enum store_setting_type {
    STORE_SETTING_NUMBER = 1, /* decimal digits, from 0 to 2^63 - 1 */
    STORE_SETTING_TEXT = 2
};

/* Name and value are borrowed until the next entry is applied. */
struct store_setting {
    struct iovec name, value;
    enum store_setting_type type;
    uint64_t revision; /* the revision of the last change */
};

/* Finds a setting by name. Returns false if it has no value. */
bool store_setting_find(const struct store *store, const char *name, struct store_setting *setting);
/* As store_setting_find, for a numeric setting. */
bool store_setting_number(const struct store *store, const char *name, uint64_t *number);
/* Gets setting number `i`, in the order of names. Returns false if there are no more. */
bool store_setting_at(const struct store *store, unsigned i, struct store_setting *setting);
/* Returns a digest that differs after every change of a setting, also by a snapshot, or 0 if there are no settings. */
uint64_t store_settings_digest(const struct store *store);

#endif
