/* Counts the files of entries that an archive has got since its newest base backup. An archive has
 * no service that audits it, so its writer compares that count with the files whenever it starts. */
#ifndef LOCKSTEP_LOCKSTEP_REPOSITORY_TALLY_H
#define LOCKSTEP_LOCKSTEP_REPOSITORY_TALLY_H

#include "cmd/lockstep/repository/log_files.h"

/* The tally is all zeros after a base backup. */
struct tally {
    uint64_t first, last, count;
    bool is_saved;
};

/* Counts the files anew. Sets `*has_loss` if the saved tally has files that are missing now. */
bool tally_init(struct tally *tally, const struct log_files *files, bool *has_loss);
void tally_add(struct tally *tally, uint64_t first_index);
bool tally_save(struct tally *tally, struct storage *archive);

#endif
