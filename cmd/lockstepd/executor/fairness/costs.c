#include "cmd/lockstepd/executor/fairness/costs.h"

#include <assert.h>
#include <string.h>

#include "store/script.h"

/* The estimate for a kind of write that has not run yet. It keeps most of a first pipeline out of the first batch. */
#define UNKNOWN_NS 250000u
/* A new sample makes up 1/SAMPLE_PART of the estimate. */
#define SAMPLE_PART 4u
/* Before a sample is averaged in, the estimate is capped at SAMPLE_PART times the sample plus this much. */
#define STALE_NS 1000000u
/* A script is identified by this many sampled bytes of its text or name, together with its length. */
#define SCRIPT_SAMPLES 8u

void costs_init(struct costs *costs)
{
    const struct store_command *command;

    memset(costs, 0, sizeof *costs);
    costs->first = store_command_at(0);
    for (unsigned i = 0; (command = store_command_at(i)) != NULL; i++) {
        const bool only_stores = (command->flags & COMMAND_DENYOOM) != 0 && command->growth == NULL; /* e.g. SET */
        assert(i < COST_COMMANDS);
        if (((command->flags & COMMAND_FAST) != 0 || only_stores) &&
            (command->flags & (COMMAND_SCRIPT | COMMAND_GUARD)) == 0) {
            costs->ns[i] = COST_TRIVIAL;
        }
    }
}

static uint64_t mix(uint64_t hash, uint64_t value)
{
    return (hash + value + 1) * 0x9E3779B97F4A7C15u;
}

static uint64_t mix_word(uint64_t hash, struct iovec word, unsigned samples)
{
    uint64_t bytes = word.iov_len;

    for (unsigned i = 0; i < samples && word.iov_len > 0; i++) {
        bytes = bytes * 257 + ((const uint8_t *)word.iov_base)[word.iov_len * i / samples];
    }
    return mix(hash, bytes);
}

/* Sizes within a factor of four have the same magnitude. */
static unsigned magnitude(uint64_t n)
{
    return n == 0 ? 0 : (65u - (unsigned)__builtin_clzll(n)) / 2;
}

/* Returns a hash of what distinguishes the write from other uses of its command, or 0 if nothing does. */
static uint64_t variant_of(const struct store_request *in, uint64_t growth)
{
    uint64_t hash = growth >= COST_GROWTH_BYTES ? mix(0, magnitude(growth)) : 0;

    if (in->command == NULL) {
        hash = mix(hash, magnitude(in->n_commands));
        hash = in->n_commands > 0 ? mix_word(hash, in->commands[0].argv[0], 1) : hash;
    } else if ((in->command->flags & COMMAND_SCRIPT) != 0 && in->argc > 1) {
        hash = mix_word(hash, in->argv[1], SCRIPT_SAMPLES);
    } else if ((in->command->flags & COMMAND_GUARD) != 0) {
        hash = mix(hash, 2 * magnitude(in->argc) + store_request_has_script(in));
    }
    return hash;
}

static uint32_t estimate(const struct costs *costs, unsigned slot, uint32_t guess)
{
    const uint32_t known = costs->ns[slot];

    return known == 0 ? guess : known == COST_TRIVIAL ? 0 : known;
}

struct exec_cost costs_of_write(const struct costs *costs, const struct store_request *in, uint64_t growth)
{
    const uint64_t variant = variant_of(in, growth);
    const unsigned row = in->command != NULL ? (unsigned)(in->command - costs->first) : 0;
    const unsigned slot = variant == 0 ? row : COST_COMMANDS + (unsigned)(mix(variant, row) >> 40) % COST_VARIANTS;
    const uint32_t guess = growth > UNKNOWN_NS ? costs_saturate(growth) : UNKNOWN_NS; /* a nanosecond for each byte */

    return (struct exec_cost){.ns = estimate(costs, slot, guess), .slot = (uint16_t)slot};
}

struct exec_cost costs_of_read(const struct costs *costs, const struct store_command *command)
{
    const unsigned slot = (unsigned)(command - costs->first);

    return (struct exec_cost){.ns = estimate(costs, slot, UNKNOWN_NS), .slot = (uint16_t)slot};
}

void costs_learn(struct costs *costs, unsigned slot, uint64_t ns)
{
    const uint64_t most = ns * SAMPLE_PART + STALE_NS, known = costs->ns[slot] < most ? costs->ns[slot] : most;
    const uint64_t mean = known == 0 ? ns : (known * (SAMPLE_PART - 1) + ns) / SAMPLE_PART;

    costs->ns[slot] = mean < COST_TRIVIAL_NS ? COST_TRIVIAL : costs_saturate(mean);
}
