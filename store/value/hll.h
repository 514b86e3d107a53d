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
/* The size of a dense string, which holds every register. */
#define HLL_DENSE_BYTES (HLL_HEAD_BYTES + HLL_REGISTERS * 6 / 8)
/* A valid string is never longer: a run of registers takes up to 2 bytes. */
#define HLL_BYTES_MAX (HLL_HEAD_BYTES + HLL_REGISTERS * 2)

enum hll_status {
    HLL_OK,
    HLL_OTHER,  /* the string is no HyperLogLog */
    HLL_CORRUPT /* it looks like one, but its registers can't be read */
};

enum hll_status hll_check(struct iovec string);
/* The following functions read, in place, a string that hll_check has accepted. */
bool hll_is_dense(struct iovec string);
/* True if adding the element would change nothing. */
bool hll_covers(struct iovec string, struct iovec element);
/* The bytes by which a string changes. */
struct hll_patch {
    size_t at, len;
    uint8_t bytes[2];
};
/* Computes the patch that adds an element. Returns false if none suffices: the string is sparse or caches a count. */
bool hll_patch(struct iovec string, struct iovec element, struct hll_patch *patch);
/* Raises `registers` to those of the string. */
void hll_unite(struct iovec string, uint8_t registers[HLL_REGISTERS]);
/* Returns the estimated cardinality, from the header if it is cached there. */
uint64_t hll_count(struct iovec string);
/* Estimates the cardinality from the registers alone. */
uint64_t hll_estimate(const uint8_t registers[HLL_REGISTERS]);

/* A string that is being changed. */
struct hll {
    uint8_t bytes[HLL_BYTES_MAX];
    size_t len;
};

/* Initializes `hll` as a copy of a checked string, or as an empty HyperLogLog if the string is empty. */
void hll_init(struct hll *hll, struct iovec string);
/* Returns the string, which is borrowed from `hll`. */
struct iovec hll_string(struct hll *hll);
/* Converts to the dense encoding. */
void hll_make_dense(struct hll *hll);
/* Converts to the dense encoding, and replaces all registers by these. */
void hll_set_dense(struct hll *hll, const uint8_t registers[HLL_REGISTERS]);
/* Raises a register to `value`, unless it is already as high. */
void hll_raise(struct hll *hll, unsigned at, unsigned value);
void hll_add(struct hll *hll, struct iovec element);
/* Invalidates the cardinality that is cached in the header. */
void hll_forget_count(struct hll *hll);

/* One run of equal registers of a string that is not dense. */
struct hll_run {
    unsigned value;
    unsigned length;
    unsigned bytes; /* size of the run's encoding: 2 only for a long run of zeros */
};
struct hll_run hll_run_read(const uint8_t *at);

#endif
