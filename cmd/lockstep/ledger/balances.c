#include "cmd/lockstep/ledger/balances.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

static int compare_cb(const void *one, const void *other)
{
    const struct named *a = one, *b = other;
    return a->leg != b->leg ? (a->leg > b->leg) - (a->leg < b->leg) : record_compare(a->name, b->name);
}

static struct iovec copy_to(char *to, struct iovec bytes)
{
    return (struct iovec){bytes.iov_len > 0 ? memcpy(to, bytes.iov_base, bytes.iov_len) : to, bytes.iov_len};
}

void *named_find(void *const *tree, struct named key)
{
    void **found = (void **)tfind(&key, tree, compare_cb);
    return found != NULL ? *found : NULL;
}

void *named_add(void **tree, struct named key, size_t size)
{
    struct named *item = named_find(tree, key);
    if (item == NULL) {
        item = record_allocated(calloc(1, size + key.name.iov_len));
        *item = (struct named){copy_to((char *)item + size, key.name), key.leg};
        item = *(struct named **)record_allocated(tsearch(item, tree, compare_cb));
    }
    return item;
}

void named_remove(void **tree, struct named key)
{
    void *item = named_find(tree, key);
    (void)tdelete(&key, tree, compare_cb);
    free(item);
}

struct visitor {
    void (*each)(void *ctx, void *item);
    void *ctx;
};

static void visit_cb(const void *node, VISIT visit, void *ctx)
{
    const struct visitor *visitor = ctx;
    if (visit == postorder || visit == leaf) {
        visitor->each(visitor->ctx, *(void *const *)node);
    }
}

void named_each(const void *tree, void (*each)(void *ctx, void *item), void *ctx)
{
    twalk_r(tree, visit_cb, &(struct visitor){each, ctx});
}

void balances_fini(struct balances *b)
{
    tdestroy(b->accounts, free);
    tdestroy(b->holds, free);
    free(b->memo.data);
    *b = (struct balances){0};
}

void balances_set(struct balances *b, struct iovec account, money_t amount)
{
    struct balance *balance = named_add(&b->accounts, (struct named){account, 0}, sizeof *balance);
    balance->amount = amount;
}

void balances_hold(struct balances *b, const struct hold *hold)
{
    named_remove(&b->holds, hold->key);
    struct hold *copy = named_add(&b->holds, hold->key, sizeof *copy + hold->payer.iov_len + hold->memo.iov_len);
    char *texts = (char *)(copy + 1);
    *copy = (struct hold){copy->key, hold->amount, copy_to(texts, hold->payer),
                          copy_to(texts + hold->payer.iov_len, hold->memo), hold->is_inferred};
}

struct named balances_hold_key(const struct record *entry)
{
    return (struct named){record_get(entry, "id"), record_number(entry, "left")};
}

void balances_follow_holds(struct balances *b, const struct record *entry, const struct journal_leg *leg)
{
    const struct named key = balances_hold_key(entry);
    if (!b->is_within) {
        const struct hold *hold = leg->releases ? named_find(&b->holds, key) : NULL;
        const struct iovec memo = hold != NULL ? hold->memo : record_get(entry, "data");
        b->lacks_memo = leg->releases && (hold == NULL || hold->is_inferred);
        b->memo.len = 0;
        lines_add(&b->memo, memo.iov_base, memo.iov_len);
    }
    b->is_within = key.leg > 0;
    if (leg->reserves) {
        balances_hold(
            b, &(struct hold){key, leg->amount, leg->accounts[JOURNAL_FROM], {b->memo.data, b->memo.len}, false});
    } else if (leg->releases) {
        named_remove(&b->holds, key);
    }
}

bool balances_follow(struct balances *b, struct ledger_client *client, const struct record *entry)
{
    struct journal_leg leg;
    if (!journal_leg_of(client, entry, &leg)) {
        return false;
    }
    balances_follow_holds(b, entry, &leg);
    for (unsigned side = 0; side < JOURNAL_SIDES; side++) {
        balances_set(b, leg.accounts[side], leg.after[side]);
    }
    return true;
}

bool balances_take(struct reply_cursor *page, struct iovec *account, money_t *balance, money_t *reserved)
{
    struct iovec amounts, text;
    if (!record_take_value(page, account) || !record_take_value(page, &amounts)) {
        return false;
    }
    struct reply_cursor pair = record_inside(amounts);
    return record_take_value(&pair, &text) && money_parse(text, balance) && record_take_value(&pair, &text) &&
           money_parse(text, reserved);
}
