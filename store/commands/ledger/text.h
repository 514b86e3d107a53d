/* Inside store/: the arguments and replies that the commands of ledgers share. A function that returns false has
 * replied the error. */
#ifndef LOCKSTEP_STORE_COMMANDS_LEDGER_TEXT_H
#define LOCKSTEP_STORE_COMMANDS_LEDGER_TEXT_H

#include "store/commands/collections/collection.h"
#include "store/commands/streams/text.h"
#include "store/value/ledger/ledger_transfer.h"

/* The names that clients see. The name of an unused kind is empty. */
extern const char *const ledger_kind_names[LEDGER_ENTRY_KINDS];
extern const char *const ledger_account_states[ACCOUNT_CLOSED + 1];
extern const char *const ledger_record_states[RECORD_STATES];

/* --- Opening the key ---------------------------------------------------------------------------------------------- */

/* These work as collection_read of argv[1], and as collection_change. Both refuse a ledger that is being imported. From
 * LEVEL_CHAIN on, a configured ledger is extended before its first change. */
bool ledger_open_read(struct store_call *call, struct value *ledger);
bool ledger_open_change(struct store_call *call, struct iovec name, struct value_change *ledger);
/* Releases all holds of argv[1] that have timed out, so that they cause no refusal. Opening releases only a few.
 * `ledger` is open and unchanged, before and after. */
void ledger_release_overdue(struct store_call *call, struct value_change *ledger);
bool ledger_is_usable(struct store_call *call, unsigned flags);
bool ledger_exists(struct store_call *call, const struct value *ledger);
/* Reads the account that argv[2] names. */
bool ledger_has_account(struct store_call *call, const struct value *ledger, struct ledger_account *account);

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

/* True if argv[`at`] is this keyword, and a value follows it. */
static inline bool ledger_option_is(const struct store_call *call, unsigned at, const char *word)
{
    return at + 1 < call->argc && arg_is(call->argv[at], word);
}

static inline bool ledger_name_ok(struct store_call *call, struct iovec name, const char *what)
{
    const bool ok = name.iov_len > 0 && name.iov_len <= LEDGER_NAME_BYTES_MAX;
    if (!ok) {
        reply_error(call, "ERR %s must have 1 to %u bytes", what, LEDGER_NAME_BYTES_MAX);
    }
    return ok;
}

/* True if argv[1] is a WIDE ledger, or may be one because the call has no store. Replies nothing. */
bool ledger_is_wide(const struct store_call *call);
/* Parses an amount that is at least `least`, and within the range of the ledger argv[1]. */
bool ledger_wide_amount_parse(struct store_call *call, struct iovec arg, int least, int128 *amount);
static inline bool ledger_amount_parse(struct store_call *call, struct iovec arg, int least, int128 *amount)
{
    int64_t narrow;
    if (arg_integer(arg, &narrow) && narrow >= least) {
        *amount = narrow;
        return true;
    }
    return ledger_wide_amount_parse(call, arg, least, amount);
}

struct ledger_range {
    const char *what;
    int64_t least, most;
};
#define LEDGER_COUNT_RANGE ((struct ledger_range){"COUNT", 1, INT64_MAX})
#define LEDGER_COUNT_DEFAULT 100u
bool ledger_number_parse(struct store_call *call, struct iovec arg, struct ledger_range range, uint64_t *number);
/* Parses the arguments from argv[`at`] on, which must be "COUNT count" or nothing. */
bool ledger_count_parse(struct store_call *call, unsigned at, uint64_t *count);
#define LEDGER_BYTES_OF(hash) ((struct iovec){(hash).bytes, sizeof(hash).bytes})
/* Fills all of `bytes` from hexadecimal digits in lower case. Replies nothing. */
bool ledger_hex_parse(struct iovec arg, struct iovec bytes);
/* Formats the name of a numbered field of an exported record, such as "amount3". Returns `name`. */
#define LEDGER_FIELD_BYTES 24u
const char *ledger_field_name(char name[LEDGER_FIELD_BYTES], const char *stem, unsigned i);
/* Returns the index of `arg` in `words`, or `n` if it is not there. */
unsigned ledger_keyword_find(struct iovec arg, const char *const *words, unsigned n);

/* --- Replies ------------------------------------------------------------------------------------------------------ */

/* Replies an amount as an integer, or as a string if the ledger's `flags` say WIDE. */
void ledger_reply_amount(struct store_call *call, unsigned flags, int128 amount);
/* Replies the number as a string of decimal digits. */
void ledger_reply_digits(struct store_call *call, int128 number);
/* Replies at most DUE_BYTES_MAX bytes, in hexadecimal. */
void ledger_reply_hex(struct store_call *call, struct iovec bytes);

/* Replies the name of a field, and returns `applies`. If true, the caller replies the value; if false, it is null. */
static inline bool ledger_reply_field(struct store_call *call, const char *name, bool applies)
{
    reply_text(call, name);
    if (!applies) {
        reply_null(call);
    }
    return applies;
}
/* Replies a field with `bytes` in hexadecimal, or with null unless it `applies`. */
void ledger_reply_hex_field(struct store_call *call, const char *name, struct iovec bytes, bool applies);
/* Replies a field with an entry id, or with null if the id is 0-0. */
void ledger_reply_id_field(struct store_call *call, const char *name, struct stream_id id);

#endif
