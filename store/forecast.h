/* How many of this replica's recent reads would have been hits with less or more memory. It is an estimate from a
 * sample of keys, under LRU and LFU only, and not content. Called from the store's thread, at any time. */
#ifndef LOCKSTEP_STORE_FORECAST_H
#define LOCKSTEP_STORE_FORECAST_H

#include "store/store.h"

/* Sizes from a quarter of the limit to four times the limit. Each is 1.41 times the one before. */
enum { STORE_FORECAST_HALF = 2, STORE_FORECAST_SAME = 4, STORE_FORECAST_DOUBLE = 6, STORE_FORECAST_SIZES = 9 };

/* All counts are halved every five minutes, so the forecasts of several stores can be added. */
struct store_forecast {
    uint64_t reads; /* 0: nothing is known */
    uint64_t hits[STORE_FORECAST_SIZES];
};

/* Call it regularly, since it does the halving. `now_ms`: the wall clock. */
void store_forecast(struct store *store, uint64_t limit_bytes, uint64_t now_ms, struct store_forecast *forecast);

#endif
