/* Inside store/: the consumer groups of streams, their consumers, and their *pending* entries: those delivered and not
 * yet acknowledged. Names that were read are borrowed until the stream changes. Knows nothing of commands. */
#ifndef LOCKSTEP_STORE_VALUE_STREAM_STREAM_GROUP_H
#define LOCKSTEP_STORE_VALUE_STREAM_STREAM_GROUP_H

#include "store/value/stream/stream.h"

/* What a new group or consumer adds to a stream at most, beside its name, which may be kept twice. The stream may be
 * new, too. */
#define STREAM_GROUP_BYTES_MAX 128u

/* --- Groups ------------------------------------------------------------------------------------------------------- */

/* The value of stream_group.entries_read when it is unknown. */
#define STREAM_READ_UNKNOWN UINT64_MAX

struct stream_group {
    struct iovec name;
    uint64_t number;
    struct stream_id last; /* the highest id that was delivered, or set */
    uint64_t entries_read; /* how many entries were ever added up to `last` */
};
void stream_group_read(struct iovec element, struct stream_group *group);
bool stream_group_find(const struct value *stream, struct iovec name, struct stream_group *group);
/* Adds a group, which gets a number, or changes the one with this number. The name must not point into the stream. */
void stream_group_add(struct value_change *stream, struct stream_group *group);
void stream_group_write(struct value_change *stream, const struct stream_group *group);
/* Removes a group with its consumers and pending entries. */
void stream_group_remove(struct value_change *stream, struct iovec name);

/* --- Consumers ---------------------------------------------------------------------------------------------------- */

struct stream_consumer {
    struct iovec name;
    uint64_t group, number;
    uint64_t seen_ms;        /* when the consumer last asked for entries */
    uint64_t seen_before_ms; /* set by stream_consumer_see: the previous `seen_ms`, or STREAM_NEVER if new */
};
/* Stands in place of a time if the consumer has never got an entry. */
#define STREAM_NEVER UINT64_MAX
void stream_consumer_read(struct iovec element, struct stream_consumer *consumer);
bool stream_consumer_find(const struct value *stream, uint64_t group, struct iovec name,
                          struct stream_consumer *consumer);
/* The name of a consumer by its number. */
struct iovec stream_consumer_name(const struct value *stream, uint64_t number);
/* Returns when the consumer last got an entry that became pending. If that was never set, returns `seen_ms`. */
uint64_t stream_consumer_active_ms(const struct value *stream, const struct stream_consumer *consumer);
void stream_consumer_set_active(struct value_change *stream, const struct stream_consumer *consumer, uint64_t time_ms);
/* Finds or adds a consumer, seen at `time_ms`. Returns true if it is new. `name` must not point into the stream. */
bool stream_consumer_see(struct value_change *stream, uint64_t group, struct iovec name, uint64_t time_ms,
                         struct stream_consumer *consumer);
/* Removes a consumer with its pending entries. */
void stream_consumer_remove(struct value_change *stream, const struct stream_consumer *consumer);

/* --- Pending entries ---------------------------------------------------------------------------------------------- */

/* What a pending entry adds to the stream at most: two elements with their lengths. */
#define STREAM_PENDING_BYTES_MAX 76u
/* Most bytes that a pending entry grows by when it is delivered again. */
#define STREAM_SEQUENCE_BYTES 6u

struct stream_pending {
    uint64_t group;
    struct stream_id id;
    uint64_t consumer; /* the consumer's number, or the group's if XNACK has released the entry */
    uint64_t delivered_ms;
    uint64_t deliveries;
    uint64_t sequence; /* orders the deliveries of one millisecond: stream_queue.h */
};

static inline bool stream_pending_is_released(const struct stream_pending *pending)
{
    return pending->consumer == pending->group;
}

static inline uint64_t stream_pending_idle_ms(const struct stream_pending *pending, uint64_t now_ms)
{
    return now_ms > pending->delivered_ms ? now_ms - pending->delivered_ms : 0;
}

/* Decodes an element of STREAM_PENDING, or of STREAM_TAKEN, which sets only `id` and `consumer`. */
void stream_pending_read(struct iovec element, struct stream_pending *pending);
/* Puts `cursor` on the group's or consumer's first pending entry from `id` on. Returns false if there is none. */
bool stream_pending_seek(const struct value *stream, enum stream_kind kind, uint64_t section, struct stream_id id,
                         struct cursor *cursor);
bool stream_pending_find(const struct value *stream, uint64_t group, struct stream_id id,
                         struct stream_pending *pending);
/* Adds a pending entry, or changes the one with this id, which may belong to another consumer. */
void stream_pending_write(struct value_change *stream, const struct stream_pending *pending);
void stream_pending_remove(struct value_change *stream, const struct stream_pending *pending);
/* The highest id that every group has delivered. May pause. */
struct stream_id stream_delivered_to_all(const struct value_change *stream);
/* True if the entry is pending in a group, or not yet delivered to one. Searches every group, and may pause. */
bool stream_is_referenced(const struct value_change *stream, struct stream_id id);
/* A lower bound of how many consecutive entries, from `entry` on, are pending in one group. With `may_search` that
 * takes logarithmic time among entries that are newer than all deleted ones. Searches every group, and may pause. */
uint64_t stream_pending_run(const struct value_change *stream, const struct cursor *entry, bool may_search);
/* Removes the entry from the pending entries of all groups. May pause. */
void stream_unreference(struct value_change *stream, struct stream_id id);

/* --- Progress ----------------------------------------------------------------------------------------------------- */

/* The facts about a stream from which a group's lag is computed. */
struct stream_extent {
    struct stream_head head;
    struct stream_id first; /* the id of the oldest entry that is still in the stream */
    uint64_t length;
    bool is_strict; /* from LEVEL_STREAMS on, more cases count as unknown, in which Redis 7.0 guesses wrong */
};
void stream_extent_read(const struct value *stream, unsigned level, struct stream_extent *extent);
/* How many entries were ever added up to `id`, or STREAM_READ_UNKNOWN if that does not follow from the stream alone. */
uint64_t stream_added_up_to(const struct stream_extent *extent, struct stream_id id);
/* Advances `group` past `id`, the next entry to deliver. Changes only the struct, not the stream. */
void stream_group_pass(struct stream_group *group, const struct stream_extent *extent, struct stream_id id);
/* Computes how many entries the group has not delivered yet. Returns false if that is unknown. */
bool stream_group_lag(const struct stream_group *group, const struct stream_extent *extent, uint64_t *lag);

#endif
