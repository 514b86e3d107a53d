/* How much work the store does at a time. Budgets of expiry are part of an entry's meaning (docs/internals/FORMATS.md),
 * so all stores that apply one log must have the same budgets. Any thread. */
#ifndef LOCKSTEP_STORE_BUDGETS_H
#define LOCKSTEP_STORE_BUDGETS_H

/* A step is an expiry op: one mutation that expires overdue parts of a hash or ledger (store/overdue.h). */
struct store_budgets {
    unsigned entry_keys;    /* keys that an entry may expire before its records */
    unsigned record_keys;   /* further keys for each of its records */
    unsigned tick_keys;     /* keys that an entry without records may expire; at least 1 */
    unsigned step_fields;   /* hash fields per step; at least 1 */
    unsigned step_legs;     /* legs of holds, or refusals, after which a step ends; at least 1 */
    unsigned backlog_steps; /* steps of one ledger that a request may have to do itself; at least 1 */
    unsigned frame_bytes;   /* the size above which a coordinator sends a frame to a participant early */
};

#define STORE_BUDGETS_DEFAULT                                                                                          \
    {                                                                                                                  \
        .entry_keys = 256, .record_keys = 4, .tick_keys = 1024, .step_fields = 64, .step_legs = 16,                    \
        .backlog_steps = 256, .frame_bytes = 1u << 20                                                                  \
    }

/* Returns the defaults, unless a test links its own definition. */
const struct store_budgets *store_budgets(void);

#endif
