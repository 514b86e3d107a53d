/* The Lua interpreters of one process, which share a limit for what they keep between commands. Each belongs to an
 * engine (script.h). Loop thread only. */
#ifndef LOCKSTEP_STORE_INTERPRETERS_H
#define LOCKSTEP_STORE_INTERPRETERS_H

#include <stdbool.h>
#include <stddef.h>

/* Starts as zeros. It must not move while it has engines. */
struct store_interpreters {
    /* public */
    size_t bytes_max; /* above this, an interpreter drops its compiled scripts, and then its libraries */
    /* public, read only */
    size_t bytes; /* held from the system, also by running scripts */
    /* private */
    struct store_scripts *first;
};

/* Returns the part of `bytes` that is held by interpreters in which no command runs. */
size_t store_interpreters_idle_bytes(const struct store_interpreters *all);
/* Takes one step to free memory of idle interpreters: unmaps what is unused, or else collects the garbage of one, or
 * else closes the largest. Returns false if only small ones are left; with `is_urgent`, only a heap of up to 1 MiB is
 * small. It does not switch stacks, and may be called while a script runs. */
bool store_interpreters_shrink(struct store_interpreters *all, bool is_urgent);

#endif
