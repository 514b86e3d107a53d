#include "tests/sim/sim_mismatch.h"

#include <inttypes.h>

#include "store/arg.h"
#include "store/script.h"

static unsigned n_pending;
static bool is_injected;

/* The linker puts the second in the place of effects_log (store/speculation/speculation.h). */
void real_effects_log(struct store_scripts *s, const struct store_request *command,
                      uint64_t reply_hash) __asm__("__real_effects_log");
void wrap_effects_log(struct store_scripts *s, const struct store_request *command,
                      uint64_t reply_hash) __asm__("__wrap_effects_log");

void wrap_effects_log(struct store_scripts *s, const struct store_request *command, uint64_t reply_hash)
{
    if (n_pending == 0 || !arg_is(command->argv[0], "incrby")) {
        real_effects_log(s, command, reply_hash);
        return;
    }
    const struct iovec argv[] = {command->argv[0], command->argv[1], arg_of("1000")};
    struct store_request other = *command;

    n_pending--;
    other.argv = argv;
    real_effects_log(s, &other, reply_hash);
}

void sim_mismatch_reset(void)
{
    n_pending = 0;
    is_injected = false;
}

void sim_mismatch_inject(unsigned n)
{
    n_pending = n;
    is_injected = true;
}

void sim_mismatch_check(const struct sim_node *node, uint64_t index)
{
    if (!is_injected && store_mismatches(node->store) > 0) {
        sim_world_violation(node->world, "trial equals apply", "node %u finds a mismatch at index %" PRIu64,
                            node->label, index);
    }
}
