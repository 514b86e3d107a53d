/* What CONFIG GET, CONFIG SET and FT.CONFIG need of each other. */
#ifndef LOCKSTEP_LOCKSTEPD_COMMANDS_CONFIG_CONFIG_SET_H
#define LOCKSTEP_LOCKSTEPD_COMMANDS_CONFIG_CONFIG_SET_H

#include <stdbool.h>
#include <sys/uio.h>

struct call;

void run_config_set(struct call *call);
/* True for a Redis option that always has the same value in Lockstep. */
bool config_is_constant(struct iovec name);
/* Maps an option's name from before Redis 7.0 to its current name. Returns any other name unchanged. */
struct iovec config_new_name(struct iovec name);

#endif
