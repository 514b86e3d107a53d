/* Inside store/search/: the partial results that groups give, and that store/search.h merges (FORMATS.md, section
 * Partial search results). They hold only arrays, integers, bulk strings and nulls. */
#ifndef LOCKSTEP_STORE_SEARCH_PART_H
#define LOCKSTEP_STORE_SEARCH_PART_H

#include "store/search/query/query.h"

/* A partial result of a query is an array of these integers, and then an array of rows. */
enum part_head { PART_VERSION, PART_FLAGS, PART_OFFSET, PART_LIMIT, PART_K, PART_TOTAL, PART_HEAD_ITEMS };
enum part_flags { PART_DOCUMENTS = 1, PART_SCORES = 2, PART_DESCENDING = 4, PART_KNN = 8, PART_NORMALIZED = 16 };
/* A row: the key's name; the ranks of its KNN distance, its score and its sort key; the text of the sort key, or null
 * if that is missing; and an array of names and values. */
#define PART_ROW_ITEMS 6u

/* Runs a query, and records its partial result. With `is_alone`, no other group takes part, so rows before the offset
 * need no fields. On failure, sets the query's error and returns false. */
bool part_of_query(struct query *query, bool is_alone, struct reply_record *to);
/* Writes the partial result of FT.INFO. May pause. */
void part_of_info(struct store *store, const struct search_index *index, struct store_reply *to);

/* A reader of a partial result. If the bytes are malformed or have an unexpected shape, `error` is set, and all further
 * values are empty. */
struct part_reader {
    struct reply_reader reader;
    struct iovec error; /* the reply itself, if that is an error */
};
#define PART_MALFORMED "ERR a group has sent a malformed search result"
/* If the part is packed (store/search_shared.h), continues with its content. */
void part_unpack(struct part_reader *part);
/* True if the next element is of this kind. */
bool part_has_next(const struct part_reader *part, enum reply_kind kind);
/* Reads the next element, which must be of `kind` or of `other`. */
struct reply_element part_take(struct part_reader *part, enum reply_kind kind, enum reply_kind other);
void part_take_array(struct part_reader *part, size_t n);
uint64_t part_take_number(struct part_reader *part);
struct iovec part_take_text(struct part_reader *part);
/* Sets the reader's error, unless one is set already. */
void part_fail(struct part_reader *part, const char *error);
/* Copies the reader's error, if any, to `error`. Returns true if `error` is still empty. */
bool part_check(const struct part_reader *part, struct search_error *error);

/* A reply is recorded first, so that a late failure leaves no partial one. */
#define PART_BYTES_MAX ((size_t)256 * 1024 * 1024)
#define PART_TOO_LARGE "ERR the result exceeds 256 MiB"
void part_record_init(struct reply_record *record);
/* Sets the error if the record is incomplete, and removes line breaks from it. Returns true if there is no error. */
bool part_record_check(const struct reply_record *record, struct search_error *error);

static inline void part_put_text(struct store_reply *to, struct iovec text)
{
    to->ops->bulk(to, text.iov_base, text.iov_len);
}

#endif
