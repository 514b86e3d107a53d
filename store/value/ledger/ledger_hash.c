/* BLAKE2b takes a typical entry in one block, and is fast without special instructions. */
#include "store/value/ledger/ledger_hash.h"

#include <assert.h>
#include <sodium.h>

/* The kind byte when a balance is hashed. It differs from all entry kinds, which stand at the same position. */
#define KIND_BALANCE 255u

/* Lets libsodium select vector instructions. The hashes are the same without them. */
__attribute__((constructor)) static void library_init(void)
{
    const int result = sodium_init();
    assert(result >= 0);
}

static void digest(struct ledger_hash *hash, const uint8_t *bytes, const uint8_t *end)
{
    const int result =
        crypto_generichash_blake2b(hash->bytes, sizeof hash->bytes, bytes, (size_t)(end - bytes), NULL, 0);
    assert(result == 0);
}

struct ledger_identity ledger_identity_of(struct iovec key, uint64_t time_ms)
{
    struct ledger_identity identity;
    uint8_t salt[crypto_generichash_blake2b_KEYBYTES_MIN] = {0};
    (void)put_number(salt, time_ms);
    const int result =
        crypto_generichash_blake2b(identity.bytes, sizeof identity.bytes, key.iov_base, key.iov_len, salt, sizeof salt);
    assert(result == 0);
    return identity;
}

struct ledger_hash store_ledger_hash_start(const struct ledger_identity *identity, uint64_t n)
{
    uint8_t bytes[sizeof *identity + NUMBER_BYTES_MAX];
    struct ledger_hash hash;
    digest(&hash, bytes, put_number(mempcpy(bytes, identity, sizeof *identity), n));
    return hash;
}

void ledger_hash_balance(struct ledger_hash *hash, struct iovec account, int128 balance)
{
    uint8_t bytes[sizeof *hash + 1 + TEXT_BYTES_MAX + AMOUNT_BYTES_MAX];
    if (balance != 0) {
        uint8_t *to = mempcpy(bytes, hash, sizeof *hash);
        *to++ = KIND_BALANCE;
        digest(hash, bytes, put_amount(put_text(to, account), balance));
    }
}

void ledger_hash_entry(struct ledger_hash *hash, const struct ledger_entry *entry)
{
    uint8_t bytes[sizeof *hash + 2 + 5 * (size_t)(NUMBER_BYTES_MAX + AMOUNT_BYTES_MAX + TEXT_BYTES_MAX) +
                  LEDGER_DATA_BYTES_MAX];
    uint8_t *to = mempcpy(bytes, hash, sizeof *hash);
    *to++ = (uint8_t)entry->kind;
    *to++ = (uint8_t)entry->left;
    to = put_number(put_number(put_number(to, entry->n), entry->at.ms), entry->at.seq);
    to = put_amount(put_amount(put_amount(to, entry->leg.amount), entry->from_balance), entry->to_balance);
    to = put_text(put_text(put_text(to, entry->id), entry->leg.from), entry->leg.to);
    to = put_text(to, entry->data);
    digest(hash, bytes, ledger_entry_reverses(entry).iov_len > 0 ? put_text(to, entry->terms) : to);
}
