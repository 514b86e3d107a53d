/* Inside store/: MurmurHash64A, which Redis's formats of HyperLogLogs and Bloom filters prescribe. Pure. */
#ifndef LOCKSTEP_STORE_VALUE_MURMUR_H
#define LOCKSTEP_STORE_VALUE_MURMUR_H

#include <stdint.h>
#include <string.h>
#include <sys/uio.h>

#define MURMUR_FACTOR UINT64_C(0xc6a4a7935bd1e995)

static inline uint64_t murmur_hash(struct iovec text, uint64_t seed)
{
    const uint8_t *bytes = text.iov_base;
    size_t len = text.iov_len;
    uint64_t h = seed ^ len * MURMUR_FACTOR, k;
    for (; len >= sizeof k; bytes += sizeof k, len -= sizeof k) {
        memcpy(&k, bytes, sizeof k);
        k *= MURMUR_FACTOR;
        h = (h ^ (k ^ k >> 47) * MURMUR_FACTOR) * MURMUR_FACTOR;
    }
    for (size_t i = 0; i < len; i++) {
        h ^= (uint64_t)bytes[i] << 8 * i;
    }
    h *= len > 0 ? MURMUR_FACTOR : 1;
    h = (h ^ h >> 47) * MURMUR_FACTOR;
    return h ^ h >> 47;
}

#endif
