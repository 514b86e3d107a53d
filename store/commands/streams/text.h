/* Inside store/: ids and entries of streams, as clients write and see them. */
#ifndef LOCKSTEP_STORE_COMMANDS_STREAMS_TEXT_H
#define LOCKSTEP_STORE_COMMANDS_STREAMS_TEXT_H

#include "store/commands/call.h"
#include "store/value/stream/stream.h"

/* Parses "ms-seq", or "ms" with the default `seq`. If `any_seq` is not NULL, also "ms-*", which sets *any_seq. */
bool stream_id_parse(struct iovec arg, uint64_t seq, struct stream_id *id, bool *any_seq);
/* Parses an XRANGE bound: "-", "+", an id, or "(" and an excluded id. Returns false after an error reply. */
bool stream_border_parse(struct store_call *call, struct iovec arg, bool begins, struct stream_id *id);

/* Arguments that are ids. */
struct stream_ids {
    const struct iovec *at;
    unsigned n;
};
/* True if all ids are valid. Otherwise replies the error. */
bool stream_ids_check(struct store_call *call, struct stream_ids ids);
/* Returns the i-th id. Call stream_ids_check first. */
struct stream_id stream_ids_at(struct stream_ids ids, unsigned i);

#define STREAM_ID_TEXT_BYTES 42u
/* Formats the id. The result points into `text`. */
struct iovec stream_id_format(struct stream_id id, char text[STREAM_ID_TEXT_BYTES]);

void stream_reply_invalid_id(struct store_call *call);
/* Replies the syntax error for a subcommand of `container`. */
void stream_reply_syntax(struct store_call *call, const char *container);
void stream_reply_no_group(struct store_call *call, struct iovec stream, struct iovec group);
void stream_reply_id(struct store_call *call, struct stream_id id);
/* Replies an entry: its id and its fields. */
void stream_reply_entry(struct store_call *call, struct iovec element);
/* Replies the id and the fields as the first two elements of an array of `array_length`. */
void stream_reply_entry_in(struct store_call *call, struct iovec element, size_t array_length);
struct stream_page {
    uint64_t count;
    bool backward;
    unsigned extras; /* a set of enum journal_extra */
};
/* Replies up to `count` entries from border[0] to border[1], or in reverse if `backward`. Returns their number. */
uint64_t stream_reply_range(struct store_call *call, const struct value *stream, const struct stream_id border[2],
                            struct stream_page page);

#endif
