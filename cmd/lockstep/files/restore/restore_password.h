/* Warns the operator if a restored or recovered cluster has no password. That can happen by accident: backups of older
 * releases omit a password that was set only in the nodes' configuration, and only the first group stores users. */
#ifndef LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_PASSWORD_H
#define LOCKSTEP_LOCKSTEP_FILES_RESTORE_RESTORE_PASSWORD_H

#include "store/store.h"

/* True if the new cluster requires a password. `first` is the dataset of its first group. */
bool restore_password_is_kept(const struct store *first);
/* Prints a warning if the new cluster has no password. */
void restore_password_warn(const struct store *first);

#endif
