/* A *proxy waiter* holds the position of a blocked client in one shard's queues (waiter.h), and takes nothing. It
 * belongs to a remote session. The client's node drives it (registrations.h) with two requests, whose format is in
 * docs/internals/FORMATS.md, section Tunnels. Loop thread only.
 *
 *   register  Enter the queues, or keep the position. The reply comes when the client is next.
 *   settle    The reply comes when this node has applied the client's last try.
 *
 * A proxy waiter leaves with its session, or if it is woken and does not register again in time. Then the next waiter
 * is woken. */
#ifndef LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SHARDS_PROXY_WAITER_H
#define LOCKSTEP_LOCKSTEPD_SESSION_WAITING_SHARDS_PROXY_WAITER_H

#include <stdint.h>
#include <sys/uio.h>

struct session;
struct proxy_waiter;

/* The command name of both requests; `settle` has no further argument. Clients can't send it. */
#define PROXY_WAITER_COMMAND "lockstep.await"
/* Arguments of `register`. Each key is followed by the id after which XREAD reads, or else by an empty string. */
enum { PROXY_WAITER_HEAD = 1, PROXY_WAITER_CONSUMERS, PROXY_WAITER_KEYS };
/* This reply to `register` is the wake-up. After any other, the client's node re-checks the keys and their owners. */
#define PROXY_WAITER_WAKEUP ":1\r\n"

/* The fields have the same meaning as in struct waiter. */
struct proxy_waiter_head {
    uint64_t idle_min_ms;
    uint8_t kind, is_consumer, claims;
    uint8_t unused[5];
};

/* Executes either request. `*holder` is the session's proxy waiter or NULL, and is borrowed until proxy_waiter_free. */
void proxy_waiter_serve(struct proxy_waiter **holder, struct session *session, const struct iovec *words, unsigned n);
/* Call before the session closes. Accepts NULL. */
void proxy_waiter_free(struct proxy_waiter *proxy_waiter);

#endif
