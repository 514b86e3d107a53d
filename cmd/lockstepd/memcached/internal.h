/* What the files of the translator share. */
#ifndef LOCKSTEP_LOCKSTEPD_MEMCACHED_INTERNAL_H
#define LOCKSTEP_LOCKSTEPD_MEMCACHED_INTERNAL_H

#include "cmd/lockstepd/memcached/translator.h"
#include "store/arg.h"
#include "store/item.h"

#define KEY_BYTES_MAX 250u
/* The longest data of a login, and the longest line except that of a `get`. */
#define LINE_BYTES_MAX 16384u

/* --- Replies (translator.c) --------------------------------------------------------------------------------------- */

/* What an error of the cluster means for Memcached's clients. */
enum failure { FAILURE_NONE, FAILURE_NO_MEMORY, FAILURE_NO_LOGIN, FAILURE_WRONG_LOGIN, FAILURE_DENIED, FAILURE_OTHER };

/* The reply to a command. */
struct answer {
    enum failure failure;
    enum item_result result; /* ITEM_OK for a reply that is a string */
    uint32_t flags;
    uint64_t cas, size;
    int64_t ttl_s;
    struct iovec text; /* the item's value, the string, or the error */
};

/* A command that has not been answered. */
struct pending {
    /* Writes the client's reply. `context` has what it repeats of the request, such as the key. */
    void (*write)(struct translator *t, const struct pending *p, struct iovec context, const struct answer *answer,
                  struct resp_buffer *out);
    union {
        uint32_t opaque;   /* binary: as the client sent it */
        uint32_t data_len; /* the length of the data block of `ms` */
    };
    uint16_t context_len;
    uint8_t opcode;    /* binary: as the client sent it; otherwise an enum verb */
    uint8_t counted;   /* the enum item_counted under which its result counts */
    bool is_quiet;     /* `noreply`, the meta flag q, or a quiet opcode */
    bool is_read;      /* it changes nothing */
    bool is_too_large; /* the command deletes the old value of an item that was refused */
    bool with_cas, with_value, is_last;
};

static inline bool answer_has_code(const struct answer *answer, const char *code)
{
    return answer->failure != FAILURE_NONE && arg_begins_with(answer->text, arg_of(code));
}

/* True if the command has failed, but may have been executed, as a whole or in part (docs/reference/errors.md). */
static inline bool answer_is_unknown(const struct answer *answer)
{
    return answer_has_code(answer, "UNKNOWN ") || answer_has_code(answer, "INCOMPLETE ");
}

static inline bool answer_is_success(const struct answer *answer)
{
    return answer->failure == FAILURE_NONE && answer->result <= ITEM_LEASE_HELD;
}

/* Submits a command, whose reply goes to `pending`. Copies `pending` and `context`. The result is that of the op. */
bool translator_submit(struct translator *t, const struct iovec *argv, unsigned argc, const struct pending *pending,
                       struct iovec context);
/* Sends `bytes` to the client, after the replies to earlier requests. */
void translator_say(struct translator *t, struct iovec bytes);

static inline void put(struct resp_buffer *out, struct iovec bytes)
{
    char *to = bytes.iov_len > 0 ? resp_buffer_reserve(out, bytes.iov_len) : NULL;

    if (to != NULL) {
        memcpy(to, bytes.iov_base, bytes.iov_len);
        out->len += bytes.iov_len;
    }
}

static inline void put_text(struct resp_buffer *out, const char *text)
{
    put(out, arg_of(text));
}

static inline void put_number(struct resp_buffer *out, const char *prefix, uint64_t number)
{
    put_text(out, prefix);
    resp_buffer_append_number(out, number);
}

static inline struct iovec bytes_after(struct iovec bytes, size_t n)
{
    return (struct iovec){(char *)bytes.iov_base + n, bytes.iov_len - n};
}

/* --- Commands (command.c) ----------------------------------------------------------------------------------------- */

/* The order counts: retrievals, then TOUCH, then the verbs that store a value (SET to PREPEND), then the others. */
enum verb {
    VERB_GET,
    VERB_GAT,
    VERB_TOUCH,
    VERB_SET,
    VERB_ADD,
    VERB_REPLACE,
    VERB_APPEND,
    VERB_PREPEND,
    VERB_DELETE,
    VERB_INCR,
    VERB_DECR
};

/* A request about one item, in any protocol. store/item.h explains the fields; its verb ignores those it lacks. */
struct request {
    enum verb verb;
    struct iovec key, value;
    bool has_exptime, has_cas, has_vivify, has_recache;
    int64_t exptime, vivify, recache;
    uint64_t cas, delta, initial;
    uint32_t flags;
};

/* Submits the command for a request, as translator_submit does. */
bool command_submit(struct translator *t, const struct request *request, const struct pending *pending,
                    struct iovec context);
/* True if Memcached, with the same limit, would refuse to store a value of this length. */
bool command_is_too_large(const struct translator *t, const struct request *request, uint64_t value_len);
/* Handles an item that is too large. As in Memcached, a `set` deletes the old value, so that no client takes it for the
 * new one; `pending` then gets the reply, with is_too_large. For other requests, or with CAS, it submits nothing and
 * returns false. */
bool command_refuse_large(struct translator *t, const struct request *request, struct pending *pending);
void command_login(struct translator *t, struct iovec user, struct iovec password, const struct pending *pending);
void command_flush(struct translator *t, const struct pending *pending);

#define REFUSAL_OF_DELAY "flush_all with a delay is not supported"

/* --- Protocols ---------------------------------------------------------------------------------------------------- */

/* These implement translator_decode for each protocol. */
bool text_decode(struct translator *t, struct iovec input, size_t *used);
bool binary_decode(struct translator *t, struct iovec input, size_t *used);
/* These implement translator_guess_key for each protocol. */
struct iovec text_guess_key(struct iovec input);
struct iovec binary_guess_key(struct iovec input);
#define BINARY_REQUEST_MAGIC 0x80

/* Writes an error that answers no request. */
void text_write_failure(const struct answer *answer, struct resp_buffer *out);
void binary_write_failure(const struct pending *p, const struct answer *answer, struct resp_buffer *out);

/* --- Statistics (stats.c) ----------------------------------------------------------------------------------------- */

enum stats_group { STATS_UNKNOWN, STATS_GENERAL, STATS_SETTINGS, STATS_EMPTY, STATS_RESET };

/* Submits the command for `stats ARGUMENT`, with a `context` for stats_each. Returns false for an unknown group. */
bool stats_submit(struct translator *t, struct iovec argument, const struct pending *pending);
static inline enum stats_group stats_group_of(struct iovec context)
{
    return (enum stats_group)((const uint8_t *)context.iov_base)[0];
}

struct stats_sink {
    void (*each)(const struct stats_sink *sink, const char *name, struct iovec value);
    const struct pending *pending;
    struct resp_buffer *out;
};
/* Calls `sink` for each statistic of the group. `info` is the reply to the command. */
void stats_each(const struct translator *t, enum stats_group group, struct iovec info, const struct stats_sink *sink);

#endif
