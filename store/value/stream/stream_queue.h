/* Inside store/: the pending entries of a consumer group in the order in which XREADGROUP CLAIM takes them. Released
 * entries come first, then the others by the time of their delivery. Ties are broken by sequence number, then by id. A
 * large stream keeps this order in its index (store/value/value.h); a small one is searched. */
#ifndef LOCKSTEP_STORE_VALUE_STREAM_STREAM_QUEUE_H
#define LOCKSTEP_STORE_VALUE_STREAM_STREAM_QUEUE_H

#include "store/value/stream/stream_group.h"

/* Gets the first pending entry in this order. Returns false if nothing is pending in the group. */
bool stream_queue_first(const struct value *stream, uint64_t group, struct stream_pending *pending);
/* Replaces `pending` by its successor, even if the stream has changed since. Returns false if there is none. */
bool stream_queue_next(const struct value *stream, struct stream_pending *pending);
/* Compares two pending entries in this order, and returns as memcmp does. */
int stream_queue_compare(const struct stream_pending *a, const struct stream_pending *b);
/* The sequence number that puts `pending` after all others delivered at the same time, or released like it. */
uint64_t stream_queue_sequence(const struct value *stream, const struct stream_pending *pending);

/* The index functions for the stream's `struct value_type`. */
size_t stream_queue_element(uint8_t to[VALUE_INDEX_BYTES_MAX], struct iovec element, uint32_t seed);
uint64_t stream_queue_mark(struct iovec index_element);
void stream_queue_want(struct wanted *wanted, struct iovec index_element);

#endif
