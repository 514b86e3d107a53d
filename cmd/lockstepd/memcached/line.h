/* A request of the text protocol, for text.c and meta.c: a line of words, and perhaps a block of data. */
#ifndef LOCKSTEP_LOCKSTEPD_MEMCACHED_LINE_H
#define LOCKSTEP_LOCKSTEPD_MEMCACHED_LINE_H

#include "cmd/lockstepd/memcached/internal.h"

#define LINE_WORDS_MAX 24u

#define ERROR_FORMAT "CLIENT_ERROR bad command line format"
#define ERROR_CHUNK "CLIENT_ERROR bad data chunk"
#define ERROR_TOO_LARGE "SERVER_ERROR object too large for cache"
#define ERROR_NOT_NUMERIC "CLIENT_ERROR cannot increment or decrement non-numeric value"

struct line {
    struct translator *t;
    struct iovec text;  /* the line without its terminator */
    struct iovec after; /* the input after the line */
    struct iovec words[LINE_WORDS_MAX];
    unsigned n_words; /* the number of words; LINE_WORDS_MAX means that many or more */
    bool is_quiet;    /* the request has `noreply`, so it gets no reply, not even an error */
    /* The handler sets these results. */
    size_t data_bytes;  /* how many bytes of `after` belong to the request */
    bool is_unfinished; /* the line must be offered again */
    bool needs_input;   /* the line is offered again only when more bytes have arrived */
};

/* Takes the next word from `*rest`. Returns an empty word at the end. */
struct iovec line_take_word(struct iovec *rest);
/* Finds up to `n_max` words in the first LINE_BYTES_MAX bytes. */
void line_split(struct line *line, unsigned n_max);
bool line_word_is(struct iovec word, const char *text);
/* Numbers may have a plus sign and leading zeros. */
bool line_parse_number(struct iovec word, uint64_t max, uint64_t *number);
bool line_parse_time(struct iovec word, int64_t *time);
/* Parses the length of a data block. */
bool line_parse_length(struct iovec word, uint64_t *len);

/* Replies one line, unless the request is quiet. */
void line_reply(const struct line *line, const char *text);
/* Replies `error`, and skips the request's data block of `len` bytes. */
void line_refuse(const struct line *line, const char *error, uint64_t len);
/* Takes the data block. Returns false if it has not arrived, or if it is malformed and the client got an error. */
bool line_take_data(struct line *line, uint64_t len, struct iovec *data);
/* Takes the data block of `len` bytes as the value of `request`, and submits that, unless the item is too large. */
void line_store(struct line *line, struct request *request, uint64_t len, struct pending *pending,
                struct iovec context);

/* meta.c defines these. */
void meta_get(struct line *line);
void meta_set(struct line *line);
void meta_delete(struct line *line);
void meta_arithmetic(struct line *line);

#endif
