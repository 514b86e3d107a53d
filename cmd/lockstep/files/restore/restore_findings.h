/* What a restore reports about the data beside its digests, with or without regions: archived ledgers, and exceeded
 * limits. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_FINDINGS_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_FINDINGS_H

#include "cmd/lockstep/files/restore/restore_fit.h"
#include "cmd/lockstep/files/restore/restore_ledgers.h"

/* Zero-initialize this struct. */
struct restore_findings {
    struct restore_ledgers ledgers;
    struct restore_fit fit; /* how this node's shard fits its limits */
    /* How all old shards fit their limits, for the rehearsal. NULL if the source is no repository. */
    const struct restore_fit *old_fit;
};

/* Adds the findings to `report`, and returns it. `first` is the dataset of the first group. */
static inline json_t *restore_findings_add(const struct restore_findings *f, const struct store *first, json_t *report)
{
    json_t *warnings = restore_fit_warnings(&f->fit, first, true);

    restore_fit_print(warnings);
    (void)json_object_update_new(report,
                                 json_pack("{s:o, s:o, s:o*}", "archived_ledgers", restore_ledgers_json(&f->ledgers),
                                           "fit_warnings", warnings, "old_fit_warnings",
                                           f->old_fit != NULL ? restore_fit_warnings(f->old_fit, first, false) : NULL));
    return report;
}

/* Like restore_findings_add, for a report in text. */
static inline void restore_findings_print(const struct restore_findings *f, const struct store *first,
                                          bool has_other_shards)
{
    json_t *warnings = restore_fit_warnings(&f->fit, first, true);

    restore_ledgers_print(&f->ledgers, has_other_shards);
    restore_fit_print(warnings);
    json_decref(warnings);
}

#endif
