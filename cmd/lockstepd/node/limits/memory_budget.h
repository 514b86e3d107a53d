/* How much data fits into the memory that this process may use (machine_memory.h). Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMORY_BUDGET_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_MEMORY_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#include "cmd/files/cgroup.h"

struct memory_budget {
    uint64_t bytes;
    const char *from; /* what sets the budget, for the log: "this machine", "the cgroup", "ulimit -v", "ulimit -d" */
    bool counts_mappings;  /* the budget is a resource limit, so even untouched memory counts */
    uint64_t rlimit_bytes; /* what the resource limits left at the start; UINT64_MAX: there are none */
    const char *rlimit_name;
    bool rlimit_is_data;    /* the resource limit is ulimit -d */
    uint64_t address_bytes; /* what ulimit -v left at the start, even if another limit is lower; 0: there is none */
    uint64_t rlimits[2];    /* ulimit -v and ulimit -d; 0: there is none */
    uint64_t rlimit_used;   /* bytes that counted against the limit at the start */
    char cgroup[CGROUP_PATH_BYTES]; /* from cgroup_find_usage if the limit counts the buffers of sockets, or empty */
    /* The owner sets the remaining fields. */
    unsigned n_sharing; /* the nodes that share the machine or the cgroup equally; 0 counts as 1 */
    unsigned n_groups;
    unsigned n_io_threads; /* not counting the thread that executes commands */
    uint64_t buffer_bytes; /* the most memory that one group's log takes */
    uint64_t entry_bytes;  /* the size of the largest entry */
    uint64_t stack_bytes;  /* what the stacks of the process's threads take of a resource limit, without any group */
};

/* The parts of the budget. Limits of data are as store_memory
 * counts, and never 0. On a node that is large enough:
 *
 *   up to 70 %   data                                       memory_budget_data
 *   up to 75 %   ... with its overhead                      memory_budget_less_overhead
 *   above 77 %   ... holes must give way                    memory_budget_is_short
 *   up to 80 %   ... with writes that may pass the limit    memory_budget_grace
 *   the rest     buffers, and a margin for applying         memory_budget_account */
uint64_t memory_budget_data(const struct memory_budget *budget);
/* Like memory_budget_data for versions before 0.3.0, which hold two datasets while they install a snapshot. `buffers`
 * is the memory of all logs and clients. */
uint64_t memory_budget_data_twice(uint64_t bytes, uint64_t buffers);
/* The limit that is left of `data` if the real memory of the data is `overhead` larger than `logical`. */
uint64_t memory_budget_less_overhead(uint64_t data, uint64_t logical, uint64_t overhead);
/* Like memory_budget_less_overhead, for any amount `room` of real memory. The result may be 0. */
uint64_t memory_budget_fitting(uint64_t room, uint64_t logical, uint64_t overhead);
/* The most real memory that data can take, beside buffers and a reserve for clients and their largest writes. */
uint64_t memory_budget_most(const struct memory_budget *budget);
/* Like memory_budget_most, if clients get only their guaranteed minimum. */
uint64_t memory_budget_fatal(const struct memory_budget *budget);
/* The most address space that data and its holes can take under a resource limit, of which stacks and other untouched
 * mappings take `stacks` bytes. Never 0. */
uint64_t memory_budget_mapped(const struct memory_budget *budget, uint64_t stacks);
/* The least address space in which the groups can work, with `stack_bytes`. */
uint64_t memory_budget_least_mapped(const struct memory_budget *budget);
/* True if a resource limit leaves less than that, so that there is no room for data. */
bool memory_budget_lacks_space(const struct memory_budget *budget);
/* By how much the data may pass `limit` (executor/admission/admission.h), if a limit of `safe` is what fits. */
uint64_t memory_budget_grace(uint64_t limit, uint64_t safe);
/* The limit of the node's account (util/account.h) while the stores hold `held` bytes of real memory. The rest of the
 * budget is a margin for what can't be refused: committed entries, and messages of other nodes. The margin shrinks if
 * `held` and `idle`, which the process keeps even without work, would leave less than a sixteenth to work with. */
uint64_t memory_budget_account(const struct memory_budget *budget, uint64_t held, uint64_t idle);
/* The limit for the requests and replies of all clients together, if one client may take `client_bytes`. */
uint64_t memory_budget_clients(uint64_t bytes, uint64_t client_bytes);
/* How much memory is left for clients while the stores hold `held` bytes of real memory. */
uint64_t memory_budget_clients_left(const struct memory_budget *budget, uint64_t held);
/* How much is left in each group for entries that wait for a slow disk, while the stores hold `held` bytes. The data's
 * part is never lent: a node that catches up fills it within moments, and the heap does not shrink as fast. */
uint64_t memory_budget_backlog(const struct memory_budget *budget, uint64_t held);
/* The most that each group keeps of its applied log by default. It binds only on a small node with many groups. */
uint64_t memory_budget_log_tail(const struct memory_budget *budget);
bool memory_budget_is_short(const struct memory_budget *budget, uint64_t held);
/* The limit of a group that holds `own`, if all groups share the limit `data`, and hold `all` together. */
uint64_t memory_budget_group(uint64_t data, unsigned n_groups, uint64_t own, uint64_t all);
/* The limit that each of `n_alike` groups reaches if they grow together, and the other groups hold `others`. */
uint64_t memory_budget_alike(uint64_t data, unsigned n_groups, unsigned n_alike, uint64_t others);

#endif
