#include "cmd/lockstep/ledger/chain.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cmd/lockstep/client/request.h"
#include "cmd/lockstep/format.h"

static bool parse_hex(struct iovec text, uint8_t *bytes, size_t len)
{
    char copy[CHAIN_HASH_MAX];
    if (text.iov_len != 2 * len || !record_decode_hex(&(struct iovec){memcpy(copy, text.iov_base, 2 * len), 2 * len})) {
        return false;
    }
    memcpy(bytes, copy, len);
    return true;
}

struct chain chain_of(const struct record *record, const char *hash_field, uint64_t n)
{
    struct chain chain = {.start = record_number(record, "chain-start")};
    chain.n = n > chain.start ? n : chain.start;
    chain.exists = parse_hex(record_get(record, "id"), chain.identity.bytes, sizeof chain.identity) &&
                   parse_hex(record_get(record, hash_field), chain.hash.bytes, sizeof chain.hash);
    return chain.exists ? chain : (struct chain){0};
}

struct chain_text chain_format(const struct chain *chain)
{
    struct chain_text text = {0};
    hex_format(text.identity, chain->identity.bytes, sizeof chain->identity);
    hex_format(text.hash, chain->hash.bytes, sizeof chain->hash);
    (void)record_digits(text.start, chain->start);
    return text;
}

void chain_append(struct record *record, const struct chain *chain, struct chain_text *text)
{
    *text = chain_format(chain);
    record_append(record, "id", request_arg(text->identity));
    record_append(record, "chain-start", request_arg(text->start));
    record_append(record, "hash", request_arg(text->hash));
}

bool chain_parse_head(const char *text, struct chain *head)
{
    const size_t len = strspn(text, "0123456789");
    *head = (struct chain){.exists = true, .n = strtoull(text, NULL, 10)};
    return len > 0 && text[len] == ':' && parse_hex(request_arg(text + len + 1), head->hash.bytes, sizeof head->hash);
}

bool chain_is_same_ledger(const struct chain *a, const struct chain *b)
{
    return a->exists && b->exists && a->start == b->start &&
           memcmp(&a->identity, &b->identity, sizeof a->identity) == 0;
}

bool chain_is_same_point(const struct chain *a, const struct chain *b)
{
    return a->exists && b->exists && a->n == b->n && memcmp(&a->hash, &b->hash, sizeof a->hash) == 0;
}

bool chain_omits(struct iovec field)
{
    static const char *const terms[STORE_LEDGER_TERMS_N] = {STORE_LEDGER_TERMS};
    bool is_term = false;
    for (unsigned i = 0; i < STORE_LEDGER_TERMS_N && !is_term; i++) {
        is_term = record_compare(field, request_arg(terms[i])) == 0;
    }
    return is_term;
}

bool chain_add(struct chain *chain, const struct record *entry)
{
    static const char *const names[STORE_LEDGER_FIELDS_N] = {STORE_LEDGER_FIELDS};
    struct iovec values[STORE_LEDGER_FIELDS_N];
    unsigned n_fields = 1; /* the count starts with the field "type" */
    if (!chain->exists || record_number(entry, "n") != chain->n + 1) {
        return true;
    }
    for (unsigned i = 0; i < STORE_LEDGER_FIELDS_N; i++) {
        values[i] = record_get(entry, names[i]);
        n_fields += values[i].iov_base != NULL;
        values[i] = values[i].iov_base != NULL ? values[i] : request_arg("");
    }
    for (unsigned i = 0; i < entry->n; i++) {
        n_fields += chain_omits(entry->names[i]);
    }
    chain->n++;
    return store_ledger_hash_entry(&chain->hash, values) && n_fields == entry->n && record_has(entry, "type", "entry");
}
