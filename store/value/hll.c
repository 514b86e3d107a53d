#include "store/value/hll.h"

#include <math.h>
#include <string.h>

#include "base/number.h"
#include "store/value/murmur.h"
#include "store/value/vector.h"

/* The head: "HYLL", how the registers are written, three zeros, and a count. The highest bit of the count says that it
 * is out of date. */
#define HEAD_FORM 4u
#define HEAD_COUNT 8u
#define FORM_DENSE 0u
#define FORM_SPARSE 1u
#define COUNT_STALE 0x80u

#define REGISTER_BITS 6u
#define REGISTER_MAX 63u
/* A hash gives a register by its 14 lowest bits, and the other 50 bits its value. */
#define INDEX_BITS 14u
#define VALUE_BITS 50u

/* Runs: 00nnnnnn zeros, 01nnnnnn nnnnnnnn more zeros, 1vvvvvnn equal values; n and v are one less than what they stand
 * for. A string with longer runs, or with a larger value, becomes dense. */
#define SPARSE_BYTES_MAX 3000u
#define SPARSE_VALUE_MAX 32u
#define RUN_VALUES_MAX 4u
#define RUN_ZEROS_SHORT 64u

/* --- Registers one by one ----------------------------------------------------------------------------------------- */

/* Four registers share 3 bytes. */
static unsigned dense_read(const uint8_t *bytes, unsigned at)
{
    const uint8_t *from = bytes + HLL_HEAD_BYTES + at / 4 * 3;
    return (from[0] | (unsigned)from[1] << 8 | (unsigned)from[2] << 16) >> at % 4 * REGISTER_BITS & REGISTER_MAX;
}

static void dense_raise(uint8_t *bytes, unsigned at, unsigned value)
{
    const unsigned old = dense_read(bytes, at);
    const unsigned flipped = value > old ? (value ^ old) << at % 4 * REGISTER_BITS : 0;
    for (unsigned i = 0; i < 3; i++) {
        bytes[HLL_HEAD_BYTES + at / 4 * 3 + i] ^= (uint8_t)(flipped >> 8 * i);
    }
}

bool hll_is_dense(struct iovec string)
{
    return ((const uint8_t *)string.iov_base)[HEAD_FORM] == FORM_DENSE;
}

void hll_set_dense(struct hll *hll, const uint8_t registers[HLL_REGISTERS])
{
    hll->bytes[HEAD_FORM] = FORM_DENSE;
    hll->len = HLL_DENSE_BYTES;
    vector_pack_sixes(hll->bytes + HLL_HEAD_BYTES, registers, HLL_REGISTERS);
}

void hll_make_dense(struct hll *hll)
{
    uint8_t registers[HLL_REGISTERS] = {0};
    hll_unite(hll_string(hll), registers);
    hll_set_dense(hll, registers);
}

/* --- Runs --------------------------------------------------------------------------------------------------------- */

static inline struct hll_run run_read(const uint8_t *at)
{
    if ((*at & 0x80) != 0) {
        return (struct hll_run){.value = (*at >> 2 & 31u) + 1, .length = (*at & 3u) + 1, .bytes = 1};
    }
    if ((*at & 0x40) != 0) {
        return (struct hll_run){.length = ((*at & 63u) << 8 | at[1]) + 1, .bytes = 2};
    }
    return (struct hll_run){.length = (*at & 63u) + 1, .bytes = 1};
}

struct hll_run hll_run_read(const uint8_t *at)
{
    return run_read(at);
}

/* Writes a run, and returns its size in bytes, which is 0 for an empty run. */
static size_t run_write(uint8_t *to, unsigned value, unsigned length)
{
    if (length == 0) {
        return 0;
    }
    if (value > 0) {
        to[0] = (uint8_t)(0x80 | (value - 1) << 2 | (length - 1));
        return 1;
    }
    if (length <= RUN_ZEROS_SHORT) {
        to[0] = (uint8_t)(length - 1);
        return 1;
    }
    to[0] = (uint8_t)(0x40 | (length - 1) >> 8);
    to[1] = (uint8_t)(length - 1);
    return 2;
}

static enum hll_status sparse_check(const uint8_t *bytes, size_t len)
{
    unsigned done = 0;
    size_t at = HLL_HEAD_BYTES;
    while (at + 1 < len || (at < len && (bytes[at] & 0xc0) != 0x40)) {
        const struct hll_run run = run_read(bytes + at);
        done += run.length;
        at += run.bytes;
    }
    return at == len && done == HLL_REGISTERS ? HLL_OK : HLL_CORRUPT;
}

/* The run that holds a register. */
struct found_run {
    struct hll_run run;
    unsigned first;    /* its first register */
    size_t at, before; /* its offset, and that of the previous run if there is one */
};

static struct found_run sparse_find(const uint8_t *bytes, unsigned register_at)
{
    struct found_run f = {.run = run_read(bytes + HLL_HEAD_BYTES), .at = HLL_HEAD_BYTES, .before = HLL_HEAD_BYTES};
    while (f.first + f.run.length <= register_at) {
        f.first += f.run.length;
        f.before = f.at;
        f.at += f.run.bytes;
        f.run = run_read(bytes + f.at);
    }
    return f;
}

/* Joins neighbours of the same value among the first runs from `at` on. Like Redis, it examines five, so that the
 * strings are equal. */
static void join_runs(struct hll *hll, size_t at)
{
    for (unsigned i = 0; i < 5 && at < hll->len; i++) {
        const struct hll_run run = hll_run_read(hll->bytes + at);
        if (run.value > 0 && at + 1 < hll->len) {
            const struct hll_run next = hll_run_read(hll->bytes + at + 1);
            if (next.value == run.value && run.length + next.length <= RUN_VALUES_MAX) {
                (void)run_write(hll->bytes + at, run.value, run.length + next.length);
                memmove(hll->bytes + at + 1, hll->bytes + at + 2, hll->len - at - 2);
                hll->len--;
                continue;
            }
        }
        at += run.bytes;
    }
}

/* Raises a register by splitting its run. Returns false if the runs would take too many bytes. */
static bool sparse_raise(struct hll *hll, unsigned register_at, unsigned value)
{
    const struct found_run found = sparse_find(hll->bytes, register_at);
    const struct hll_run run = found.run;
    const unsigned first = found.first;
    const size_t at = found.at;
    if (value <= run.value) {
        return true;
    }
    uint8_t split[5];
    size_t len = run_write(split, run.value, register_at - first);
    len += run_write(split + len, value, 1);
    len += run_write(split + len, run.value, first + run.length - register_at - 1);
    if (len > run.bytes && hll->len + len - run.bytes > SPARSE_BYTES_MAX) {
        return false;
    }
    memmove(hll->bytes + at + len, hll->bytes + at + run.bytes, hll->len - at - run.bytes);
    memcpy(hll->bytes + at, split, len);
    hll->len = hll->len + len - run.bytes;
    join_runs(hll, found.before);
    return true;
}

/* --- Strings ------------------------------------------------------------------------------------------------------ */

struct iovec hll_string(struct hll *hll)
{
    return (struct iovec){.iov_base = hll->bytes, .iov_len = hll->len};
}

void hll_init(struct hll *hll, struct iovec string)
{
    if (string.iov_len > 0) {
        memcpy(hll->bytes, string.iov_base, string.iov_len);
        hll->len = string.iov_len;
        return;
    }
    memset(hll->bytes, 0, HLL_HEAD_BYTES);
    memcpy(hll->bytes, "HYLL", 4);
    hll->bytes[HEAD_FORM] = FORM_SPARSE;
    hll->len = HLL_HEAD_BYTES + run_write(hll->bytes + HLL_HEAD_BYTES, 0, HLL_REGISTERS);
}

enum hll_status hll_check(struct iovec string)
{
    const uint8_t *bytes = string.iov_base;
    if (string.iov_len < HLL_HEAD_BYTES || memcmp(bytes, "HYLL", 4) != 0 || bytes[HEAD_FORM] > FORM_SPARSE ||
        (bytes[HEAD_FORM] == FORM_DENSE && string.iov_len != HLL_DENSE_BYTES)) {
        return HLL_OTHER;
    }
    if (string.iov_len > HLL_BYTES_MAX) {
        return HLL_CORRUPT;
    }
    return hll_is_dense(string) ? HLL_OK : sparse_check(bytes, string.iov_len);
}

void hll_unite(struct iovec string, uint8_t registers[HLL_REGISTERS])
{
    const uint8_t *at = (const uint8_t *)string.iov_base + HLL_HEAD_BYTES;
    if (hll_is_dense(string)) {
        vector_raise_to_sixes(registers, at, HLL_REGISTERS);
        return;
    }
    for (unsigned done = 0; done < HLL_REGISTERS;) {
        const struct hll_run run = run_read(at);
        for (unsigned i = done; run.value > 0 && i < done + run.length; i++) {
            registers[i] = run.value > registers[i] ? (uint8_t)run.value : registers[i];
        }
        done += run.length;
        at += run.bytes;
    }
}

void hll_raise(struct hll *hll, unsigned at, unsigned value)
{
    if (!hll_is_dense(hll_string(hll))) {
        if (value <= SPARSE_VALUE_MAX && sparse_raise(hll, at, value)) {
            return;
        }
        hll_make_dense(hll);
    }
    dense_raise(hll->bytes, at, value);
}

void hll_forget_count(struct hll *hll)
{
    hll->bytes[HLL_HEAD_BYTES - 1] |= COUNT_STALE;
}

/* --- Elements ----------------------------------------------------------------------------------------------------- */

/* MurmurHash64A with the seed of Redis, so that HyperLogLogs of Redis and Lockstep can be merged. */
static uint64_t hash(struct iovec element)
{
    return murmur_hash(element, UINT64_C(0xadc83b19));
}

static unsigned value_of(uint64_t h)
{
    return (unsigned)__builtin_ctzll(h >> INDEX_BITS | UINT64_C(1) << VALUE_BITS) + 1;
}

bool hll_covers(struct iovec string, struct iovec element)
{
    const uint64_t h = hash(element);
    const unsigned at = h % HLL_REGISTERS;
    return value_of(h) <=
           (hll_is_dense(string) ? dense_read(string.iov_base, at) : sparse_find(string.iov_base, at).run.value);
}

bool hll_patch(struct iovec string, struct iovec element, struct hll_patch *patch)
{
    const uint8_t *bytes = string.iov_base;
    if (!hll_is_dense(string) || (bytes[HLL_HEAD_BYTES - 1] & COUNT_STALE) == 0) {
        return false;
    }
    const uint64_t h = hash(element);
    const unsigned bit = h % HLL_REGISTERS * REGISTER_BITS, shift = bit % 8;
    patch->at = HLL_HEAD_BYTES + bit / 8;
    patch->len = shift + REGISTER_BITS > 8 ? 2 : 1;
    const uint64_t both = (le_get(bytes + patch->at, patch->len) & ~(REGISTER_MAX << shift)) | value_of(h) << shift;
    patch->bytes[0] = (uint8_t)both;
    patch->bytes[1] = (uint8_t)(both >> 8);
    return true;
}

void hll_add(struct hll *hll, struct iovec element)
{
    const uint64_t h = hash(element);
    hll_raise(hll, h % HLL_REGISTERS, value_of(h));
}

/* --- Counting ----------------------------------------------------------------------------------------------------- */

/* The estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", algorithm 6, and the
 * two series that it names sigma and tau. */
static double sigma(double x)
{
    double y = 1, z = x, last;
    if (x == 1.) {
        return (double)INFINITY;
    }
    do {
        x *= x;
        last = z;
        z += x * y;
        y += y;
    } while (last != z);
    return z;
}

static double tau(double x)
{
    double y = 1, z = 1 - x, last;
    if (x == 0. || x == 1.) {
        return 0;
    }
    do {
        x = sqrt(x);
        last = z;
        y *= 0.5;
        z -= (1 - x) * (1 - x) * y;
    } while (last != z);
    return z / 3;
}

uint64_t hll_estimate(const uint8_t registers[HLL_REGISTERS])
{
    const double m = HLL_REGISTERS;
    /* Count in four tables: neighbouring registers are often equal, and would stall the CPU on one counter. */
    unsigned counts[REGISTER_MAX + 1], parts[4][REGISTER_MAX + 1] = {{0}};
    for (size_t i = 0; i < HLL_REGISTERS; i += 4) {
        parts[0][registers[i]]++;
        parts[1][registers[i + 1]]++;
        parts[2][registers[i + 2]]++;
        parts[3][registers[i + 3]]++;
    }
    for (unsigned i = 0; i <= REGISTER_MAX; i++) {
        counts[i] = parts[0][i] + parts[1][i] + parts[2][i] + parts[3][i];
    }
    double z = m * tau((m - counts[VALUE_BITS + 1]) / m);
    for (unsigned value = VALUE_BITS; value > 0; value--) {
        z = (z + counts[value]) * 0.5;
    }
    z += m * sigma(counts[0] / m);
    const double count = 0.721347520444481703680 * m * m / z;
    return count < 0x1p63 ? (uint64_t)llround(count)
                          : UINT64_C(1) << 63; /* on overflow, llround differs between CPUs */
}

uint64_t hll_count(struct iovec string)
{
    const uint8_t *bytes = string.iov_base;
    if ((bytes[HLL_HEAD_BYTES - 1] & COUNT_STALE) == 0) {
        return le_get(bytes + HEAD_COUNT, 8);
    }
    uint8_t registers[HLL_REGISTERS] = {0};
    hll_unite(string, registers);
    return hll_estimate(registers);
}
