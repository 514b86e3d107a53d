/* The intact entries of damaged logs. A node sets all segments of a damaged log aside, and begins a new log. Until the
 * repair ends, it reads entries from those files, for itself and for its peers. Index and term identify an entry in the
 * whole group, so it does not matter which file has one, or whether it was replaced there. Owns the files `damaged-*`.
 * Synchronous. */
#ifndef LOCKSTEP_CONSENSUS_WAL_DAMAGE_SALVAGE_H
#define LOCKSTEP_CONSENSUS_WAL_DAMAGE_SALVAGE_H

#include "consensus/wal/wal.h"

struct wal_salvage;

/* Rename all files `wal-*`, which belong to the log with this salt. Repeat it after a crash. */
enum wal_status wal_set_aside(struct env *env, uint32_t salt) __attribute__((warn_unused_result));

/* Find the entries in all files that were set aside. With `live_salt` not NULL, also those in the files `wal-*`. */
enum wal_status wal_salvage_open(struct env *env, const uint32_t *live_salt, struct wal_salvage **salvage)
    __attribute__((warn_unused_result));
void wal_salvage_close(struct wal_salvage *salvage); /* `salvage` may be NULL */

/* Lists the readable ranges of entries, unordered, and returns their number. Valid until another function is called. */
size_t wal_salvage_ranges(const struct wal_salvage *salvage, const struct log_range **ranges);
/* Returns the position of the newest intact configuration entry, or zero if none was found. */
struct log_position wal_salvage_configuration(const struct wal_salvage *salvage);
/* Read the first entries of `wanted`, at most `entries_max` or some 256 KiB. They are valid until the next call.
 * Returns their number, or 0 if the first one can't be read. If it is damaged, it is removed from the ranges. */
unsigned wal_salvage_read(struct wal_salvage *salvage, const struct log_range *wanted, unsigned entries_max,
                          const struct wal_entry **entries);
/* Remove one file that was set aside, if `is_needed` is false for the last entry of each of its runs of entries.
 * Returns false if there is no such file, or it can't be removed. */
bool wal_salvage_release(struct wal_salvage *salvage, bool (*is_needed)(void *ctx, struct log_position entry),
                         void *ctx);
/* Remove all files that were set aside. */
enum wal_status wal_salvage_remove(struct env *env) __attribute__((warn_unused_result));

#endif
