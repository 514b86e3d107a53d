#include "cmd/lockstep/ledger/clearing.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstep/ledger/balances.h"
#include "store/ledger.h"

#define PREFIX_BYTES (sizeof STORE_LEDGER_CLEARING - 1)
#define UNIT_WORD " UNIT "

struct account {
    struct named key;
    size_t partner_len; /* the length of the partner's key, or 0 if the name does not end with the account's unit */
};

void clearing_units_fini(struct clearing_units *units)
{
    tdestroy(units->accounts, free);
    units->accounts = NULL;
}

static bool has_prefix(struct iovec name)
{
    return name.iov_len > PREFIX_BYTES && memcmp(name.iov_base, STORE_LEDGER_CLEARING, PREFIX_BYTES) == 0;
}

static struct account *add(struct clearing_units *units, struct iovec name, struct iovec unit)
{
    struct account *account = named_add(&units->accounts, (struct named){name, 0}, sizeof *account);
    const char *rest = (const char *)name.iov_base + PREFIX_BYTES;
    const size_t len = name.iov_len - PREFIX_BYTES;
    if (unit.iov_len == 0) {
        account->partner_len = len;
    } else if (len > unit.iov_len + 1 && rest[len - unit.iov_len - 1] == ':' &&
               memcmp(rest + len - unit.iov_len, unit.iov_base, unit.iov_len) == 0) {
        account->partner_len = len - unit.iov_len - 1;
    }
    return account;
}

void clearing_units_follow(struct clearing_units *units, const struct record *entry)
{
    const struct iovec name = record_get(entry, "from"), data = record_get(entry, "data");
    if (has_prefix(name) && record_has(entry, "kind", "open") && data.iov_len > 0) {
        char *unit = memmem(data.iov_base, data.iov_len, UNIT_WORD, strlen(UNIT_WORD));
        char *end = (char *)data.iov_base + data.iov_len;
        unit = unit != NULL ? unit + strlen(UNIT_WORD) : end;
        (void)add(units, name, (struct iovec){unit, (size_t)(end - unit)});
    }
}

bool clearing_partner(struct clearing_units *units, struct ledger_client *client, struct iovec name, struct iovec *key)
{
    *key = (struct iovec){0};
    if (!has_prefix(name)) {
        return true;
    }
    const struct account *account = named_find(&units->accounts, (struct named){name, 0});
    if (account == NULL) {
        const struct iovec argv[] = {request_arg("LEDGER.ACCOUNT"), client->key, name};
        struct record fields = {0};
        if (!ledger_client_request(client, argv, 3) ||
            !(record_append_reply(&fields, ledger_client_reply(client)) || ledger_client_malformed(client))) {
            return false;
        }
        account = add(units, name, record_get(&fields, "unit"));
    }
    if (account->partner_len > 0) {
        *key = (struct iovec){(char *)name.iov_base + PREFIX_BYTES, account->partner_len};
    }
    return true;
}

unsigned clearing_key_index(const struct ledger_options *options, struct iovec key)
{
    unsigned i = 0;
    while (i < options->n_keys && record_compare(request_arg(options->keys[i]), key) != 0) {
        i++;
    }
    return i;
}
