/* Checks whether a restored or recovered cluster asks its clients for a password. Backups of older releases lack one
 * that stood only in the nodes' configuration, and a further group has no users at all. So the operator is told. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_PASSWORD_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_PASSWORD_H

#include "store/store.h"

/* True if the new cluster requires a password. `first` is the dataset of its first group. */
bool restore_password_is_kept(const struct store *first);
/* Prints a warning if the new cluster has no password. */
void restore_password_warn(const struct store *first);

#endif
