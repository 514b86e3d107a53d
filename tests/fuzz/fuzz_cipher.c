/* The decoders of encrypted files and of key files. The first byte says what the rest is:
 *
 *   0  an encrypted file: it is refused, since the fuzzer can't forge one
 *   1  the same, after the checksum of its header has been corrected
 *   2  a length, a position and a mask: a file of that length is accepted exactly if the mask changes nothing
 *   3  a key file */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <xxhash.h>

#include "cmd/lockstep/storage/cipher.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct keys keys = {.at = {{.id = "0123456789abcdef", .secret = {1}}}, .n = 1};

static void check(int condition)
{
    if (!condition)
        abort();
}

static enum cipher_status decode(void *bytes, size_t size, size_t *len)
{
    char *plain, id[KEY_ID_DIGITS + 1];
    FILE *in = fmemopen(bytes, size, "r"), *out = open_memstream(&plain, len);
    check(in != NULL && out != NULL);
    const enum cipher_status status = cipher_read(&keys, in, out, id);
    check(fclose(in) == 0 && fclose(out) == 0);
    free(plain);
    return status;
}

static void forged_run(const uint8_t *data, size_t size, int mend)
{
    uint8_t *bytes = malloc(size);
    size_t len;
    check(bytes != NULL);
    memcpy(bytes, data, size);
    if (mend && size >= CIPHER_HEADER_BYTES) {
        const uint64_t sum = XXH3_64bits(bytes + 8, 48);
        memcpy(bytes + 56, &sum, sizeof sum);
    }
    check(decode(bytes, size, &len) != CIPHER_OK && len == 0);
    free(bytes);
}

static void changed_run(const uint8_t *data, size_t size)
{
    static const char zeros[3 * CIPHER_CHUNK_BYTES];
    uint32_t numbers[3] = {0};
    size_t sealed_len, len;
    char *sealed;
    memcpy(numbers, data, size < sizeof numbers ? size : sizeof numbers);
    const size_t wanted = numbers[0] % sizeof zeros;
    const uint8_t mask = (uint8_t)numbers[2];
    FILE *out = open_memstream(&sealed, &sealed_len), *plain = cipher_open(keys.at, out);
    check(plain != NULL && fwrite(zeros, 1, wanted, plain) == wanted && fclose(plain) == 0 && fclose(out) == 0);
    ((uint8_t *)sealed)[numbers[1] % sealed_len] ^= mask;
    const enum cipher_status status = decode(sealed, sealed_len, &len);
    check(mask != 0 ? status == CIPHER_DAMAGED : status == CIPHER_OK && len == wanted);
    free(sealed);
}

static void key_file_run(const uint8_t *data, size_t size)
{
    char path[64], error[KEYS_ERROR_MAX];
    const int fd = memfd_create("keys", 0);
    struct keys parsed;
    check(fd >= 0 && write(fd, data, size) == (ssize_t)size);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    check(!keys_init(&parsed, path, error) || (parsed.n > 0 && parsed.n <= size / KEY_BYTES / 2));
    keys_fini(&parsed);
    (void)close(fd);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2)
        return 0;
    if (data[0] % 4 < 2)
        forged_run(data + 1, size - 1, data[0] % 4);
    else
        (data[0] % 4 == 2 ? changed_run : key_file_run)(data + 1, size - 1);
    return 0;
}
