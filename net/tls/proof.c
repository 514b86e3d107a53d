#include "net/tls/proof.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <string.h>

#include "base/text.h"

bool proof_random(uint8_t bytes[PROOF_BYTES])
{
    return RAND_bytes(bytes, PROOF_BYTES) == 1;
}

bool proof_hash(const char *secret, char hash[PROOF_TEXT_BYTES])
{
    uint8_t digest[PROOF_BYTES] = {0};
    const bool ok = EVP_Digest(secret, strlen(secret), digest, NULL, EVP_sha256(), NULL) == 1;
    hex_format(hash, digest, PROOF_BYTES);
    return ok;
}

static bool parse(const char *hash, uint8_t bytes[PROOF_BYTES])
{
    size_t len = 0;
    return OPENSSL_hexstr2buf_ex(bytes, PROOF_BYTES, &len, hash, '\0') == 1 && len == PROOF_BYTES;
}

bool proof_mac(const char *hash, struct iovec message, uint8_t mac[PROOF_BYTES])
{
    uint8_t key[PROOF_BYTES];
    return parse(hash, key) &&
           HMAC(EVP_sha256(), key, sizeof(key), message.iov_base, message.iov_len, mac, NULL) != NULL;
}

bool proof_mac_fits(const char *hash, struct iovec message, const uint8_t mac[PROOF_BYTES])
{
    uint8_t wanted[PROOF_BYTES];
    return proof_mac(hash, message, wanted) && CRYPTO_memcmp(wanted, mac, sizeof(wanted)) == 0;
}

static EVP_PKEY *private_key(const char *hash)
{
    uint8_t seed[PROOF_BYTES];
    return parse(hash, seed) ? EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof(seed)) : NULL;
}

bool proof_public_key(const char *hash, uint8_t key[PROOF_BYTES])
{
    EVP_PKEY *pair = private_key(hash);
    size_t len = PROOF_BYTES;
    const bool ok = pair != NULL && EVP_PKEY_get_raw_public_key(pair, key, &len) == 1;
    EVP_PKEY_free(pair);
    return ok;
}

bool proof_sign(const char *hash, struct iovec message, uint8_t signature[PROOF_SIGNATURE_BYTES])
{
    EVP_PKEY *pair = private_key(hash);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    size_t len = PROOF_SIGNATURE_BYTES;
    const bool ok = pair != NULL && ctx != NULL && EVP_DigestSignInit(ctx, NULL, NULL, NULL, pair) == 1 &&
                    EVP_DigestSign(ctx, signature, &len, message.iov_base, message.iov_len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pair);
    return ok;
}

bool proof_signature_fits(const uint8_t key[PROOF_BYTES], struct iovec message,
                          const uint8_t signature[PROOF_SIGNATURE_BYTES])
{
    EVP_PKEY *public = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key, PROOF_BYTES);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool fits = public != NULL && ctx != NULL && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, public) == 1 &&
                      EVP_DigestVerify(ctx, signature, PROOF_SIGNATURE_BYTES, message.iov_base, message.iov_len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(public);
    return fits;
}
