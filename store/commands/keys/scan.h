/* Inside store/: what SCAN and its relatives for collections share. */
#ifndef LOCKSTEP_STORE_COMMANDS_KEYS_SCAN_H
#define LOCKSTEP_STORE_COMMANDS_KEYS_SCAN_H

#include "store/commands/call.h"

/* The MATCH, TYPE and similar options of a scan. */
struct scan_filter {
    struct iovec pattern;
    bool all;          /* no pattern */
    struct iovec type; /* of keys; iov_base NULL: any */
    bool names_only;   /* NOVALUES, NOSCORES; of a ledger, no WITHBALANCES */
};

enum scan_subject { SCAN_KEYS, SCAN_HASH, SCAN_SET, SCAN_ZSET, SCAN_LEDGER };

/* The cursor in argv[`at`]. False: the error has been replied. */
bool scan_cursor_parse(struct store_call *call, unsigned at, uint64_t *cursor);
/* The options from argv[`from`] on. False: the error has been replied. */
bool scan_options_parse(struct store_call *call, unsigned from, enum scan_subject subject, struct scan_filter *filter,
                        int64_t *count);
/* True if the filter's pattern matches the name. */
bool scan_wants(struct store *store, const struct scan_filter *filter, struct iovec name);

#endif
