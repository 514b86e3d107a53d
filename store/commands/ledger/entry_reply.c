#include "store/commands/ledger/entry_reply.h"

#define FIELDS_MAX 13u

struct fields {
    unsigned n;
    struct iovec words[2 * FIELDS_MAX];
    char digits[FIELDS_MAX][AMOUNT_TEXT_BYTES];
    struct ledger_account payer;
};

static void add(struct fields *f, const char *name, struct iovec value)
{
    f->words[f->n++] = arg_of(name);
    f->words[f->n++] = value;
}

static void add_number(struct fields *f, const char *name, int128 number)
{
    add(f, name, amount_format(number, f->digits[f->n / 2]));
}

static void add_terms(struct fields *f, const struct ledger_entry *entry)
{
    struct hold_terms hold;
    if (entry->kind == LEDGER_PENDING && hold_terms_decode(entry->terms, &hold)) {
        add_number(f, "seconds", hold.seconds);
        add_number(f, "deadline", hold.deadline_ms);
    } else if (entry->kind >= LEDGER_OPENED) {
        add(f, "metadata", entry->terms);
    }
}

static void collect(struct fields *f, const struct value *ledger, const struct ledger_entry *entry, unsigned extras)
{
    f->n = 0;
    add_number(f, "n", entry->n);
    add(f, "kind", arg_of(ledger_kind_names[entry->kind]));
    add(f, "id", entry->id);
    add(f, "from", entry->leg.from);
    add(f, "to", entry->leg.to);
    add_number(f, "amount", entry->leg.amount);
    add_number(f, "from-balance", entry->from_balance);
    add_number(f, "to-balance", entry->to_balance);
    add_number(f, "left", entry->left);
    if (entry->data.iov_len > 0) {
        add(f, "data", entry->data);
    }
    if (ledger_entry_reverses(entry).iov_len > 0) {
        add(f, "reverses", entry->terms);
    }
    if ((extras & JOURNAL_TERMS) != 0 && entry->terms.iov_base != NULL) {
        add_terms(f, entry);
    }
    if ((extras & JOURNAL_UNITS) != 0 && ledger_account_read(ledger, entry->leg.from, &f->payer) &&
        f->payer.unit_len > 0) {
        add(f, "unit", account_unit(&f->payer));
    }
}

static void reply_words(struct store_call *call, const struct fields *f)
{
    for (unsigned i = 0; i < f->n; i++) {
        reply_bulk(call, f->words[i]);
    }
}

void ledger_reply_entry(struct store_call *call, const struct value *ledger, const struct ledger_entry *entry,
                        unsigned extras)
{
    struct fields fields;
    collect(&fields, ledger, entry, extras);
    reply_array(call, 2);
    stream_reply_id(call, entry->at);
    reply_array(call, fields.n);
    reply_words(call, &fields);
}

unsigned ledger_reply_entry_fields(struct store_call *call, const struct value *ledger,
                                   const struct ledger_entry *entry, unsigned extras)
{
    struct fields fields;
    collect(&fields, ledger, entry, extras);
    reply_words(call, &fields);
    return fields.n;
}
