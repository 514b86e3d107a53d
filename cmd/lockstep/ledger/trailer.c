#include "cmd/lockstep/ledger/trailer.h"

#include <assert.h>

#include "base/text.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/format.h"

EVP_MD_CTX *trailer_begin(void)
{
    EVP_MD_CTX *sum = record_allocated(EVP_MD_CTX_new());
    return record_allocated(EVP_DigestInit_ex(sum, EVP_sha256(), NULL) == 1 ? sum : NULL);
}

void trailer_cover(EVP_MD_CTX *sum, const struct lines *lines)
{
    const int status = EVP_DigestUpdate(sum, lines->data, lines->len);
    assert(status == 1);
}

void trailer_digest(EVP_MD_CTX *sum, char digest[TRAILER_DIGEST_MAX])
{
    uint8_t bytes[EVP_MAX_MD_SIZE];
    const int status = EVP_DigestFinal_ex(sum, bytes, NULL);
    assert(status == 1);
    hex_format(digest, bytes, TRAILER_DIGEST_MAX / 2);
}

void trailer_digest_of(const struct lines *lines, char digest[TRAILER_DIGEST_MAX])
{
    EVP_MD_CTX *sum = trailer_begin();
    trailer_cover(sum, lines);
    trailer_digest(sum, digest);
    EVP_MD_CTX_free(sum);
}

void trailer_write(struct lines *to, const char *digest)
{
    struct record record = {0};
    record_append(&record, "type", request_arg("end"));
    record_append(&record, "sha256", request_arg(digest));
    record_to_json(to, &record);
}
