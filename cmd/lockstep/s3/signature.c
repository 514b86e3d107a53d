#include "cmd/lockstep/s3/signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
#define SCOPE "%.8s/%s/s3/aws4_request" /* the day and the region */
#define NAMES_MAX 256u

bool signature_hash(const void *bytes, size_t len, char hash[SIGNATURE_HASH_MAX])
{
    unsigned char digest[SHA256_DIGEST_LENGTH];

    if (SHA256(bytes, len, digest) == NULL) {
        return false;
    }
    hex_format(hash, digest, SHA256_DIGEST_LENGTH);
    return true;
}

bool signature_md5(const void *bytes, size_t len, char md5[SIGNATURE_MD5_MAX])
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    size_t digest_len = 0;

    /* MD5 is only a checksum here, so "-fips" lets it come from any provider. */
    return EVP_Q_digest(NULL, "MD5", "-fips", bytes, len, digest, &digest_len) == 1 &&
           EVP_EncodeBlock((unsigned char *)md5, digest, (int)digest_len) > 0;
}

/* Computes the hash of the "canonical request", and the names of the headers that it covers. */
static bool hash_request(const struct signature_input *in, char names[NAMES_MAX], char hash[SIGNATURE_HASH_MAX])
{
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);

    if (out == NULL) {
        return false;
    }
    names[0] = '\0';
    (void)fprintf(out, "%s\n%s\n%s\n", in->method, in->path, in->query);
    for (const struct curl_slist *header = in->headers; header != NULL; header = header->next) {
        const int name_len = (int)strcspn(header->data, ":");
        const size_t used = strlen(names);
        (void)snprintf(names + used, NAMES_MAX - used, "%s%.*s", used > 0 ? ";" : "", name_len, header->data);
        (void)fprintf(out, "%.*s:%s\n", name_len, header->data, header->data + name_len + 2);
    }
    (void)fprintf(out, "\n%s\n%s", names, in->body_hash);
    const bool ok = fclose(out) == 0 && signature_hash(text, len, hash);
    free(text);
    return ok;
}

/* A chain of HMACs over the parts of the scope and the text. Each result is the key of the next. */
static bool sign(const struct signature_input *in, const char *text, char signature[SIGNATURE_HASH_MAX])
{
    char day[9], *secret;
    const char *const parts[] = {day, in->region, "s3", "aws4_request", text};
    unsigned char digests[2][SHA256_DIGEST_LENGTH];
    int key_len = asprintf(&secret, "AWS4%s", in->secret);

    if (key_len < 0) {
        return false;
    }
    (void)snprintf(day, sizeof day, "%.8s", in->time);
    const void *key = secret;
    for (size_t i = 0; key != NULL && i < sizeof parts / sizeof parts[0]; i++) {
        key = HMAC(EVP_sha256(), key, key_len, (const unsigned char *)parts[i], strlen(parts[i]), digests[i % 2], NULL);
        key_len = SHA256_DIGEST_LENGTH;
    }
    const bool ok = key != NULL;
    if (ok) {
        hex_format(signature, key, SHA256_DIGEST_LENGTH);
    }
    free(secret);
    return ok;
}

char *signature_authorization(const struct signature_input *in)
{
    char names[NAMES_MAX], hash[SIGNATURE_HASH_MAX], signature[SIGNATURE_HASH_MAX], *text, *value = NULL;

    if (!hash_request(in, names, hash) ||
        asprintf(&text, ALGORITHM "\n%s\n" SCOPE "\n%s", in->time, in->time, in->region, hash) < 0) {
        return NULL;
    }
    const bool ok = sign(in, text, signature) &&
                    asprintf(&value, ALGORITHM " Credential=%s/" SCOPE ", SignedHeaders=%s, Signature=%s", in->key,
                             in->time, in->region, names, signature) >= 0;
    free(text);
    return ok ? value : NULL;
}
