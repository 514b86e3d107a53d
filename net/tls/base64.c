#include "net/tls/base64.h"

#include <openssl/evp.h>
#include <string.h>

long base64_decode(const char *text, char *to, size_t capacity)
{
    /* Validate the text first, since OpenSSL would skip white space, and accept "=" anywhere. */
    const size_t len = strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/");
    const size_t padding = strspn(text + len, "="), bytes = len * 3 / 4;

    if (len % 4 == 1 || padding > 2 || text[len + padding] != '\0' || bytes > capacity) {
        return -1;
    }
    for (size_t i = 0; i < len; i += 4) { /* OpenSSL decodes only whole groups of four digits */
        unsigned char group[] = "====", decoded[3];
        const size_t digits = len - i < 4 ? len - i : 4;
        memcpy(group, text + i, digits);
        if (EVP_DecodeBlock(decoded, group, 4) < 0) {
            return -1;
        }
        memcpy(to + i / 4 * 3, decoded, digits - 1);
    }
    return (long)bytes;
}
