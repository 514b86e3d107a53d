#include "tests/sim/groups/system.h"

#include <assert.h>
#include <string.h>
#include <sys/types.h>
#include <time.h>
#include <xxhash.h>

#include "base/number.h"
#include "cmd/lockstepd/node/limits/host.h"
#include "cmd/lockstepd/node/limits/machine_memory.h"
#include "tests/sim/groups/process.h"

ssize_t system_getrandom(void *bytes, size_t len, unsigned flags) __asm__("__wrap_getrandom");
time_t system_time(time_t *also) __asm__("__wrap_time");
void system_log_write(struct log *log, int level, uint64_t term, const char *text) __asm__("__wrap_log_write");

static struct sim_world *world;
static struct process *processes, *starting;

void system_add(struct process *process)
{
    assert(processes == NULL || world == process->world);
    world = process->world;
    process->next = processes;
    processes = process;
}

void system_remove(struct process *process)
{
    struct process **link = &processes;

    while (*link != process) {
        link = &(*link)->next;
    }
    *link = process->next;
}

void system_starts(struct process *process)
{
    starting = process;
}

struct process *system_first(void)
{
    return processes;
}

struct process *system_process_at(const char *path)
{
    struct process *p = processes;

    while (strncmp(path, p->folders.dir, strlen(p->folders.dir)) != 0) {
        p = p->next;
        assert(p != NULL);
    }
    return p;
}

/* The bytes depend on the event alone: some callers ask only in the first run of a process. */
ssize_t system_getrandom(void *bytes, size_t len, unsigned flags)
{
    (void)flags;
    for (size_t i = 0; i < len; i++) {
        const uint64_t place[] = {world->events, i};
        ((uint8_t *)bytes)[i] = (uint8_t)XXH3_64bits_withSeed(place, sizeof place, world->seed) | 1;
    }
    return (ssize_t)len;
}

void system_log_write(struct log *log, int level, uint64_t term, const char *text)
{
    const struct process *p = processes;

    (void)term;
    while (p != NULL && (log == NULL || p->config.log != log)) {
        p = p->next;
    }
    if (p == NULL || !process_is_dead(p)) {
        sim_world_log(world, "node %u %c %s", p != NULL ? p->label : 0, "EWID"[level & 3], text);
    }
    if (level == 0 && strstr(text, "more memory than was admitted") != NULL) {
        sim_world_violation(world, "entries stay within what was admitted", "%s", text);
    }
}

/* --- Time stands still while a process works ---------------------------------------------------------------------- */

time_t system_time(time_t *also)
{
    assert(also == NULL);
    return (time_t)((SIM_EPOCH_MS + (processes != NULL ? world->now_us / 1000 : 0)) / 1000);
}

uint64_t uv_hrtime(void)
{
    return world->now_us * 1000 + 1;
}

void loop_watch_init(struct loop_watch *watch, uv_loop_t *loop)
{
    *watch = (struct loop_watch){.loop = loop};
}

void loop_watch_fini(struct loop_watch *watch)
{
    (void)watch;
}

void loop_watch_iteration(struct loop_watch *watch, struct loop_metrics *also)
{
    (void)watch, (void)also;
}

void loop_watch_tick(struct loop_watch *watch)
{
    (void)watch;
}

void loop_watch_reset(struct loop_watch *watch)
{
    (void)watch;
}

uint64_t loop_watch_cpu_us(void)
{
    return 0;
}

/* --- Host --------------------------------------------------------------------------------------------------------- */

bool host_start_thread_pool(const struct config *config)
{
    (void)config;
    return true;
}

uint64_t host_thread_pool_bytes(void)
{
    return 0;
}

bool host_has_data_in_memory(void)
{
    return false;
}

/* --- Memory ------------------------------------------------------------------------------------------------------- */

/* `from` names the process. */
void machine_memory_find(struct memory_budget *budget)
{
    *budget = (struct memory_budget){
        .bytes = starting->memory_bytes, .from = starting->folders.dir, .rlimit_bytes = UINT64_MAX};
}

/* All simulated processes share one real one, whose size must not decide anything. */
uint64_t machine_memory_used(const struct memory_budget *budget, uint64_t data_bytes)
{
    (void)budget;
    return data_bytes;
}

uint64_t machine_memory_of_kernel(const struct memory_budget *budget, uint64_t n_sockets)
{
    (void)budget, (void)n_sockets;
    return 0;
}

uint64_t machine_memory_untouched(const struct memory_budget *budget)
{
    (void)budget;
    return 0;
}

uint64_t machine_memory_left(const struct memory_budget *budget, uint64_t used_bytes, const char *root)
{
    (void)root;
    return system_process_at(budget->from)->has_no_swap ? saturating_sub(budget->bytes, used_bytes) : UINT64_MAX;
}

void machine_memory_trim(void)
{
}

bool machine_memory_refresh(struct memory_budget *budget, const char *root)
{
    const uint64_t before = budget->bytes;

    (void)root;
    budget->bytes = system_process_at(budget->from)->memory_bytes;
    return budget->bytes != before;
}
