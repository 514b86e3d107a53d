#include "store/commands/collections/picks.h"

#include <assert.h>
#include <stdlib.h>

/* If more than 1/DRAWN_PART of the ranks is picked, all ranks are visited in order. Otherwise ranks are drawn until a
 * new one comes, which takes at most 1.5 draws on average. */
#define DRAWN_PART 3u

__extension__ typedef unsigned __int128 uint128;

uint64_t picks_draw(uint64_t *random, uint64_t n)
{
    assert(n > 0);
    *random += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t mixed = *random;
    mixed = (mixed ^ mixed >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    mixed = (mixed ^ mixed >> 27) * UINT64_C(0x94d049bb133111eb);
    return (uint64_t)((uint128)(mixed ^ mixed >> 31) * n >> 64);
}

bool picks_init(struct picks *picks, uint64_t n, uint64_t count, uint64_t random)
{
    *picks = (struct picks){.random = random, .n = n, .left = count < n ? count : n};
    if (picks->left <= n / DRAWN_PART) {
        picks->seen = calloc(n / 64 + 1, sizeof *picks->seen);
        return picks->seen != NULL;
    }
    return true;
}

void picks_fini(struct picks *picks)
{
    free(picks->seen);
}

uint64_t picks_next(struct picks *picks)
{
    assert(picks->left > 0);
    if (picks->seen == NULL) {
        while (picks_draw(&picks->random, picks->n - picks->next) >= picks->left) {
            picks->next++;
        }
        picks->left--;
        return picks->next++;
    }
    uint64_t rank;
    do {
        rank = picks_draw(&picks->random, picks->n);
    } while (picks->seen[rank / 64] >> rank % 64 & 1);
    picks->seen[rank / 64] |= UINT64_C(1) << rank % 64;
    picks->left--;
    return rank;
}
