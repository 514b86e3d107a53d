/* Inside store/: HyperLogLogs, which estimate how many different elements they were given. A key holds one as a string,
 * in Redis's layout (docs/internals/FORMATS.md, section HyperLogLogs). Pure, and knows nothing of keys. Any thread. */
#ifndef LOCKSTEP_STORE_VALUE_HLL_H
#define LOCKSTEP_STORE_VALUE_HLL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define HLL_HEAD_BYTES 16u
#define HLL_REGISTERS 16384u
/* A string that holds every register. */
#define HLL_DENSE_BYTES (HLL_HEAD_BYTES + HLL_REGISTERS * 6 / 8)
/* A valid string is never longer: a run of registers takes up to 2 bytes. */
#define HLL_BYTES_MAX (HLL_HEAD_BYTES + HLL_REGISTERS * 2)

enum hll_status {
    HLL_OK,
    HLL_OTHER,  /* the string is no HyperLogLog */
    HLL_CORRUPT /* it looks like one, but its registers can't be read */
};

/* A string and its registers side by side: so an element that changes nothing costs nothing. */
struct hll {
    uint8_t registers[HLL_REGISTERS];
    uint8_t bytes[HLL_BYTES_MAX];
    size_t len;
};

/* An empty one. */
void hll_init(struct hll *hll);
/* A copy of the string of a key. Not HLL_OK: `hll` can't be used. */
enum hll_status hll_open(struct hll *hll, struct iovec string);
bool hll_is_dense(const struct hll *hll);
/* Writes every register from now on. */
void hll_make_dense(struct hll *hll);
/* Raises a register. False: it was as high. */
bool hll_raise(struct hll *hll, unsigned at, unsigned value);
/* False: the registers are as they were. */
bool hll_add(struct hll *hll, struct iovec element);
/* The count in the head is out of date. */
void hll_forget_count(struct hll *hll);
/* How many different elements there were, from the head if the count is there. */
uint64_t hll_count(const struct hll *hll);
/* The same from registers alone. */
uint64_t hll_estimate(const uint8_t registers[HLL_REGISTERS]);

/* One run of equal registers of a string that is not dense. */
struct hll_run {
    unsigned value;
    unsigned length;
    unsigned bytes; /* that the run takes: 2 only for a long run of zeros */
};
struct hll_run hll_run_read(const uint8_t *at);

#endif
