/* Estimates how many of this replica's recent reads would have been hits with less or more memory, from a sample of
 * keys. Works only under LRU and LFU, and is not replicated. Called from the store's thread, at any time. */
#ifndef LOCKSTEP_STORE_FORECAST_H
#define LOCKSTEP_STORE_FORECAST_H

#include "store/store.h"

/* The forecast covers sizes from a quarter of the limit to four times the limit. Each is 1.41 times the one before. */
enum { STORE_FORECAST_HALF = 2, STORE_FORECAST_SAME = 4, STORE_FORECAST_DOUBLE = 6, STORE_FORECAST_SIZES = 9 };

/* All counts are halved every five minutes, so the forecasts of several stores can be added. */
struct store_forecast {
    uint64_t reads; /* 0 if nothing is known */
    uint64_t hits[STORE_FORECAST_SIZES];
};

/* Call this regularly, since it also halves the counts. `now_ms` is the wall clock. */
void store_forecast(struct store *store, uint64_t limit_bytes, uint64_t now_ms, struct store_forecast *forecast);

#endif
