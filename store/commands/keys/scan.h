/* Inside store/: what SCAN and its relatives for collections share. */
#ifndef LOCKSTEP_STORE_COMMANDS_KEYS_SCAN_H
#define LOCKSTEP_STORE_COMMANDS_KEYS_SCAN_H

#include "store/commands/call.h"

/* The MATCH, TYPE and similar options of a scan. */
struct scan_filter {
    struct iovec pattern;
    bool all;          /* true if there is no pattern */
    struct iovec type; /* the wanted type of keys; any type if iov_base is NULL */
    bool names_only;   /* set by NOVALUES or NOSCORES, and for a ledger without WITHBALANCES */
};

enum scan_subject { SCAN_KEYS, SCAN_HASH, SCAN_SET, SCAN_ZSET, SCAN_LEDGER };

/* Parses the cursor in argv[`at`]. Returns false after an error reply. */
bool scan_cursor_parse(struct store_call *call, unsigned at, uint64_t *cursor);
/* Parses the options from argv[`from`] on. Returns false after an error reply. */
bool scan_options_parse(struct store_call *call, unsigned from, enum scan_subject subject, struct scan_filter *filter,
                        int64_t *count);
/* True if the filter's pattern matches the name. */
bool scan_wants(struct store *store, const struct scan_filter *filter, struct iovec name);

#endif
