/* The refusals in a ledger's archive (docs/reference/ledger-archive.md, File formats). They are not in the journal, so
 * they have files of their own, which are named by the cluster time at which the archiver read them. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_REFUSALS_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_REFUSALS_H

#include "cmd/lockstep/ledger/archive/owner.h"

/* The fields of a refusal, in the order of LEDGER.REFUSALS and LEDGER.REFUSE. */
#define REFUSAL_FIELDS 5u
extern const char *const refusal_fields[REFUSAL_FIELDS];

/* What an archiver knows of the ledger's refusals. Zero-initialize this struct, except for `owner`. */
struct refusals {
    /* public */
    struct owner *owner; /* the owner, which is checked before each file is written */
    /* private */
    bool are_stored; /* the last refusals_store could read the ledger's refusals */
    bool has_resumed, has_warned;
    uint64_t until_ms;     /* the archive has all refusals before this time */
    uint64_t watermark_ms; /* the highest watermark in the archive */
    char newest[STORAGE_FILE_MAX];
};

/* Stores the ledger's new refusals. Also stores a watermark above `archived_watermark_ms`, which the caller's segments
 * have or will have. Succeeds without doing so if the cluster is too old, or the user lacks the permission. */
bool refusals_store(struct refusals *refusals, struct segments *segments, uint64_t archived_watermark_ms);

/* Returns the name of the newest file of refusals, for segment.refusals. */
const char *refusals_newest(const struct refusals *refusals);

struct refusals_reader {
    uint64_t from_ms;
    const char *newest;                                 /* segment.refusals of the last segment */
    bool (*each)(void *ctx, const struct record *line); /* returns false to stop */
    void *ctx;
};
/* Passes the header and refusals of each file from `from_ms` on to `each`. Each file names the one before it, so this
 * fails at the end if one is missing or damaged. */
bool refusals_read(struct segments *segments, const struct refusals_reader *reader);

#endif
