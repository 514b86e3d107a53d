/* A ledger's settings and the names of its consumers, in its archive (docs/reference/ledger-archive.md, File formats).
 * They have no entries, so the archiver adds a file whenever it finds them changed. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_SETTINGS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_SETTINGS_H

#include "cmd/lockstep/ledger/archive/owner.h"

/* Appends the lines of a file of settings, as the ledger has them now: one of the type `ledger`, with fields as in an
 * export, and one of the type `consumer` for each. */
bool settings_fetch(struct ledger_client *client, struct lines *to);
/* Stores the ledger's settings unless the newest file has them. `known` has the checksum of that file's lines, or is
 * empty; the function keeps it up to date. `owner` is checked before a file is written. */
bool settings_store(struct segments *segments, struct owner *owner, char known[TRAILER_DIGEST_MAX]);
/* Reads the lines of the newest file. `to` stays empty if the archive has none. */
bool settings_read(struct segments *segments, struct lines *to);

#endif
