/* Each SIMD loop returns how far it has come. The portable loop does the rest, so it runs on every CPU, too. */
#include "store/value/vector.h"

#include <string.h>

#ifdef __x86_64__
#include <immintrin.h>

#define AVX2 __attribute__((target("avx2")))
#define WIDE(call) (__builtin_cpu_supports("avx2") ? (call) : 0)
/* 32 six-bit numbers take 24 bytes, but the vector code accesses 28. So it needs this many numbers to be left. */
#define SIXES_AHEAD 40u

/* Looks up the count of each half byte (Mula, Kurz, Lemire: Faster population counts using AVX2 instructions). */
AVX2 static size_t count_bits_wide(const uint8_t *bytes, size_t len, uint64_t *count)
{
    const __m256i table = _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 1, 2, 1, 2, 2, 3, 1, 2, 2, 3, 2, 3, 3, 4));
    const __m256i half = _mm256_set1_epi8(15);
    __m256i sums = _mm256_setzero_si256();
    size_t at = 0;
    for (; len - at >= 32; at += 32) {
        const __m256i v = _mm256_loadu_si256((const void *)(bytes + at));
        const __m256i low = _mm256_shuffle_epi8(table, v & half);
        const __m256i high = _mm256_shuffle_epi8(table, _mm256_srli_epi16(v, 4) & half);
        sums += _mm256_sad_epu8(_mm256_add_epi8(low, high), _mm256_setzero_si256());
    }
    *count = (uint64_t)(sums[0] + sums[1] + sums[2] + sums[3]);
    return at;
}

AVX2 static size_t raise_wide(uint8_t *bytes, const uint8_t *packed, size_t n)
{
    const __m256i spread =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 2, -1, 3, 4, 5, -1, 6, 7, 8, -1, 9, 10, 11, -1));
    size_t at = 0;
    for (; n - at >= SIXES_AHEAD; at += 32, packed += 24) {
        __m256i v = _mm256_shuffle_epi8(_mm256_loadu2_m128i((const void *)(packed + 12), (const void *)packed), spread);
        v = (v & _mm256_set1_epi32(0xfff)) | _mm256_slli_epi32(_mm256_srli_epi32(v, 12), 16);
        v = (v & _mm256_set1_epi16(63)) | _mm256_slli_epi16(_mm256_srli_epi16(v, 6), 8);
        _mm256_storeu_si256((void *)(bytes + at), _mm256_max_epu8(v, _mm256_loadu_si256((const void *)(bytes + at))));
    }
    return at;
}

AVX2 static size_t pack_wide(uint8_t *packed, const uint8_t *bytes, size_t n)
{
    const __m256i gather =
        _mm256_broadcastsi128_si256(_mm_setr_epi8(0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, -1, -1, -1, -1));
    size_t at = 0;
    for (; n - at >= SIXES_AHEAD; at += 32, packed += 24) {
        __m256i v = _mm256_loadu_si256((const void *)(bytes + at));
        v = _mm256_maddubs_epi16(v, _mm256_set1_epi16(64 << 8 | 1));
        v = _mm256_shuffle_epi8(_mm256_madd_epi16(v, _mm256_set1_epi32(4096 << 16 | 1)), gather);
        _mm_storeu_si128((void *)packed, _mm256_castsi256_si128(v));
        _mm_storeu_si128((void *)(packed + 12), _mm256_extracti128_si256(v, 1));
    }
    return at;
}
#else
#define WIDE(call) 0
#endif

uint64_t vector_count_bits(const uint8_t *bytes, size_t len)
{
    uint64_t count = 0, word;
    size_t at = WIDE(count_bits_wide(bytes, len, &count));
    for (; len - at >= sizeof word; at += sizeof word) {
        memcpy(&word, bytes + at, sizeof word);
        count += (uint64_t)__builtin_popcountll(word);
    }
    for (; at < len; at++) {
        count += (uint64_t)__builtin_popcount(bytes[at]);
    }
    return count;
}

void vector_raise_to_sixes(uint8_t *bytes, const uint8_t *packed, size_t n)
{
    for (size_t at = WIDE(raise_wide(bytes, packed, n)); at < n; at += 4) {
        const uint8_t *from = packed + at / 4 * 3;
        const unsigned four = from[0] | (unsigned)from[1] << 8 | (unsigned)from[2] << 16;
        for (unsigned i = 0; i < 4; i++) {
            const uint8_t number = four >> 6 * i & 63;
            bytes[at + i] = number > bytes[at + i] ? number : bytes[at + i];
        }
    }
}

void vector_pack_sixes(uint8_t *packed, const uint8_t *bytes, size_t n)
{
    for (size_t at = WIDE(pack_wide(packed, bytes, n)); at < n; at += 4) {
        const uint8_t *from = bytes + at;
        uint8_t *to = packed + at / 4 * 3;
        to[0] = (uint8_t)(from[0] | from[1] << 6);
        to[1] = (uint8_t)(from[1] >> 2 | from[2] << 4);
        to[2] = (uint8_t)(from[2] >> 4 | from[3] << 2);
    }
}
