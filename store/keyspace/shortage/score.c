#include "store/keyspace/shortage/score.h"

#include <stdbool.h>

#define WEIGHT_MAX 16384.0
#define BONUS_MIN 0.125
#define BONUS_FIRST 8.0
#define BONUS_MAX 32.0
#define BONUS_STEP 1.2
/* How often the bonus is adjusted per turnover, in which as many keys are evicted as the store holds. */
#define STEPS_PER_TURNOVER 8u

struct score_weights score_weights_of(double bonus)
{
    struct score_weights weights;
    for (unsigned reuses = 0; reuses <= SCORE_REUSES_MAX; reuses++) {
        weights.of_reuses[reuses] = (uint16_t)(WEIGHT_MAX / (1 + bonus * reuses));
    }
    return weights;
}

void score_tuner_init(struct score_tuner *tuner)
{
    *tuner = (struct score_tuner){.weights = score_weights_of(BONUS_FIRST), .bonus = BONUS_FIRST};
}

void score_tuner_note_reuse(struct score_tuner *tuner, struct score_input key)
{
    const uint32_t score = score_of(&tuner->weights, key);
    if (score > tuner->margin / 2 && score < tuner->margin + tuner->margin / 2) {
        tuner->kinds[key.reuses > 0].hits++;
    }
}

/* Adjusts the bonus. Without any hits, as during a scan, it rises. */
static void adjust(struct score_tuner *tuner)
{
    const bool new_keys_earn_more = (double)tuner->kinds[0].hits * (double)tuner->kinds[1].ages >
                                    (double)tuner->kinds[1].hits * (double)tuner->kinds[0].ages;
    const double bonus = new_keys_earn_more ? tuner->bonus / BONUS_STEP : tuner->bonus * BONUS_STEP;

    tuner->bonus = bonus < BONUS_MIN ? BONUS_MIN : bonus > BONUS_MAX ? BONUS_MAX : bonus;
    tuner->weights = score_weights_of(tuner->bonus);
    tuner->victims = 0;
    for (unsigned i = 0; i < 2; i++) {
        tuner->kinds[i].hits = tuner->kinds[i].hits * 4 / 5;
        tuner->kinds[i].ages = tuner->kinds[i].ages * 4 / 5;
    }
}

void score_tuner_note_victim(struct score_tuner *tuner, struct score_input key, uint64_t n_keys)
{
    const uint32_t score = score_of(&tuner->weights, key), step = tuner->margin / 64 + 1;

    tuner->margin = tuner->margin == 0 ? score : score > tuner->margin ? tuner->margin + step : tuner->margin - step;
    tuner->kinds[key.reuses > 0].ages += key.age;
    if (++tuner->victims > n_keys / STEPS_PER_TURNOVER) {
        adjust(tuner);
    }
}
