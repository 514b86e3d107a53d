/* Login attempts at the console: rate-limits wrong passwords, and remembers which logins were already audited. Loop
 * thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_ATTEMPTS_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_ATTEMPTS_H

#include <stdbool.h>
#include <stdint.h>

#define ATTEMPTS_PEERS 16u /* a new address evicts the oldest */
#define ATTEMPTS_FAILED_MAX 5u
#define ATTEMPTS_FAILED_MS 10000u
#define ATTEMPTS_ALL_FAILED_MAX 50u /* failed logins from all addresses together */
#define ATTEMPTS_LOGIN_MS 3600000u

struct attempt {
    char peer[64];     /* address of the client; "": this entry is free */
    uint64_t user;     /* acl_user.id; 0 for failures */
    uint64_t until_ms; /* when the entry expires */
    unsigned n;
};

/* Zero-initialize it. */
struct attempts {
    struct attempt failures[ATTEMPTS_PEERS], logins[ATTEMPTS_PEERS];
    struct attempt all; /* failures of all addresses */
};

/* True if this address has sent ATTEMPTS_FAILED_MAX wrong passwords in ATTEMPTS_FAILED_MS, or if all addresses together
 * have sent ATTEMPTS_ALL_FAILED_MAX and nobody has logged in from this one. An attacker with many addresses thus can't
 * guess faster, and can't lock out those who have logged in before. */
bool attempts_are_too_many(const struct attempts *attempts, const char *peer, uint64_t now_ms);
void attempts_note_failure(struct attempts *attempts, const char *peer, uint64_t now_ms);
/* Records a successful login. True if it is the user's first one from this address in ATTEMPTS_LOGIN_MS. */
bool attempts_note_login(struct attempts *attempts, const char *peer, uint64_t user, uint64_t now_ms);

#endif
