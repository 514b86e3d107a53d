#include "cmd/lockstep/cluster/shard_confirm.h"

#include <stdio.h>

#include "cmd/lockstep/clock.h"
#include "cmd/lockstep/cluster/shard_ask.h"
#include "cmd/lockstep/command.h"

#define RETRY_MS 100u

/* One confirmation is enough, since the node passes it on. If all fail, returns false, with the errors in `askers`. */
static bool ask_each(struct shard_asker *askers, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        json_t *reply = shard_ask(&askers[i], (const char *[]){"CONFIRM"}, 1);
        if (reply != NULL) {
            json_decref(reply);
            return true;
        }
    }
    return false;
}

/* True if a retry may help: some node gave a transient error, or all nodes are down. */
static bool may_change(const struct shard_asker *askers, unsigned n)
{
    unsigned later = 0, down = 0;

    for (unsigned i = 0; i < n; i++) {
        down += askers[i].error[0] == '!';
        later += askers[i].error[0] != '!' && answer_is_transient(askers[i].error);
    }
    return later > 0 || down == n;
}

int shard_confirm(const struct seeds *seeds, uint32_t wait_s)
{
    static struct shard_asker askers[SEEDS_MAX]; /* too large for the stack */
    const uint64_t until_ms = now_ms() + (uint64_t)wait_s * 1000;

    for (unsigned i = 0; i < seeds->n; i++) {
        askers[i] = (struct shard_asker){.seeds = {.at = {seeds->at[i]}, .n = 1}};
    }
    while (!ask_each(askers, seeds->n)) {
        if (now_ms() >= until_ms || !may_change(askers, seeds->n)) {
            for (unsigned i = 0; i < seeds->n; i++) {
                char address[ADDRESS_TEXT_MAX];
                const bool has_address = askers[i].error[0] == '!';
                address_format(address, &seeds->at[i]);
                fprintf(stderr, "lockstep shard: %s%s%s\n", has_address ? "" : address, has_address ? "" : ": ",
                        leader_reason(askers[i].error));
            }
            return EXIT_FAILED;
        }
        pause_ms(RETRY_MS);
    }
    puts("The shard is confirmed, until all its nodes have stopped again.");
    return EXIT_OK;
}
