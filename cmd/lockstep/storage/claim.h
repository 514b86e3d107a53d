/* The lease of a storage's one writer, and the pins of its readers (docs/internals/BACKUPS.md). A claim is an empty
 * file whose name says when it expires. A child process renews it, and removes it when its owner ends, even by SIGKILL.
 * Only for a process with one thread. */
#ifndef LOCKSTEP_LOCKSTEP_STORAGE_CLAIM_H
#define LOCKSTEP_LOCKSTEP_STORAGE_CLAIM_H

#include <sys/types.h>

#include "cmd/lockstep/storage/storage.h"

#define CLAIM_RENEW_MS_MIN 1000u
#define CLAIM_RENEW_MS_MAX 10000u

/* The struct is all zeros while there is no claim. */
struct claim {
    /* private */
    struct claim_state *state; /* shared with the child */
    pid_t renewer;
    int pipe; /* the child waits for this pipe to close */
};

/* Takes the lease, and makes all changes through `storage` depend on it. Waits for another writer's lease to expire,
 * and fails if that is renewed instead. `renew_ms` is clamped to the bounds above. */
bool claim_lease(struct claim *claim, struct storage *storage, uint64_t renew_ms);
/* True while the lease is held. Otherwise sets storage->error, and the writer must end for good. Makes no request. */
bool claim_is_valid(struct claim *claim, struct storage *storage);

/* Asks the writer to delete nothing that is needed from `from` on. If that fails, as with read-only access, it prints a
 * warning. */
void claim_pin(struct claim *claim, struct storage *storage, uint64_t from);
/* Finds the lowest `from` of all pins, or UINT64_MAX if there is none. In the writer, also removes expired pins. */
bool claim_find_pins(struct storage *storage, uint64_t *from);

/* Ends the lease or pin. After a lease has ended, its storage must not be changed any more. */
void claim_release(struct claim *claim);

#endif
