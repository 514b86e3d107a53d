/* Bounds the memory of all clients together: their unfinished requests, transactions, and replies that they have not
 * taken. Above the limit the node disconnects the client that holds most, then the next one, as Redis does with
 * maxmemory-clients. Clients that have sent CLIENT NO-EVICT go only as the last resort. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_CLIENT_MEMORY_H
#define LOCKSTEP_LOCKSTEPD_SESSION_CLIENT_MEMORY_H

#include "cmd/lockstepd/session/sessions.h"
#include "cmd/lockstepd/util/account.h"

/* About what the allocator adds to a small block. */
#define CLIENT_BLOCK_BYTES 16u

/* The slow path of client_memory_check. Returns true if memory is short. */
bool client_memory_recount(struct sessions *owner);
/* Call at each request, reply and push message. A client is usually counted once in a loop iteration, and all may grow
 * within one. So if much was allocated and memory is short, this counts all of them. It may close any connection. */
static inline void client_memory_check(struct sessions *owner)
{
    if (account_check_is_due(owner->config->account)) {
        (void)client_memory_recount(owner);
    }
}

/* Like client_memory_check, and it also ends evicted sessions. Call it only while no session's function runs.
 * Returns false if further work should wait for the next loop iteration: some memory is freed only when this one ends.
 */
bool client_memory_checkpoint(struct sessions *owner);

/* These implement callbacks of server_config. */
size_t client_memory_bytes(const void *session);
void client_memory_evict(void *sessions);

#endif
