/* Redis's RDB format, which DUMP, FUNCTION DUMP and the files of redis-server are written in: numbers, texts, and the
 * elements of values in all the forms that Redis 2 to 8.8 and Valkey write. docs/internals/FORMATS.md, sections Payload
 * of DUMP and RDB file, describes it. Knows nothing of keys and commands. Bytes may be hostile: whatever they say,
 * memory and time are bounded by their length and by what this header says. Any thread. */
#ifndef LOCKSTEP_STORE_RDB_H
#define LOCKSTEP_STORE_RDB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#define RDB_VERSION 10u            /* Redis 7.0's version, which is written by default */
#define RDB_VERSION_FIELD_TTLS 12u /* Redis 7.4's, which has its own types for hashes whose fields have deadlines */
#define RDB_VERSION_STREAMS 14u    /* Redis 8.8's, for streams with producers or released entries */
#define RDB_VERSION_MAX 82u        /* Valkey 10's, the newest that is read */
/* From here on versions are Valkey's. Its type for hashes with deadlines is the one that DUMP writes. */
#define RDB_VERSION_VALKEY 80u
/* The footer after a DUMP payload: the version, and the checksum of all that precedes it. */
#define RDB_FOOTER_BYTES 10u

/* --- Checksum ----------------------------------------------------------------------------------------------------- */

/* Computes the CRC-64 with the Jones polynomial, as Redis does. Pass 0 as the first `crc`. */
uint64_t rdb_crc64(uint64_t crc, const void *data, size_t len);
/* Writes the footer for a payload whose checksum is `crc`. */
void rdb_footer(uint8_t to[RDB_FOOTER_BYTES], unsigned version, uint64_t crc);

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Bytes that are read from the front. */
struct rdb_reader {
    const uint8_t *at;
    size_t left;
    unsigned version;
    /* A value with more elements (in streams: names and values) counts as malformed; 0: no limit. A short compressed
     * text may hold very many, each of which takes time to add. */
    uint64_t elements_max;
    uint64_t elements; /* the elements read so far */
    /* Count the field names that a stream node's entries share once per entry, though they are stored only once. */
    bool counts_shared_names;
    /* Called periodically with the number of bytes processed, and may pause. May be NULL. */
    void (*worked)(void *ctx, uint64_t bytes);
    /* Called before a text expands to `bytes`, and with 0 for elements. Returns false to stop reading. May be NULL. */
    bool (*admits)(void *ctx, uint64_t bytes);
    void *ctx;
};

/* Begin to read the payload of a DUMP. `worked` and `ctx` must be set. Returns false if the version is unknown, or the
 * checksum is wrong. */
bool rdb_payload_open(struct rdb_reader *reader, struct iovec payload);

/* Returns the version in a payload's footer, without validating anything. */
unsigned rdb_payload_version(struct iovec payload);

/* Reads an `n`-byte little-endian number; n is at most 8. Returns false if fewer bytes are left. */
bool rdb_take_number(struct rdb_reader *reader, unsigned n, uint64_t *value);
bool rdb_take_length(struct rdb_reader *reader, uint64_t *length);
/* These skip `n` bytes, or `n` lengths. They return false if there are fewer. */
bool rdb_skip_bytes(struct rdb_reader *reader, uint64_t n);
bool rdb_skip_lengths(struct rdb_reader *reader, unsigned n);

/* A text that was read. It must not be moved. */
struct rdb_text {
    struct iovec bytes; /* points into the input, into `digits` or into `own` */
    char digits[24];
    void *own; /* NULL if there is nothing to free */
};
/* Take a text that is stored as it is, compressed, or as a number. Returns false if the bytes are malformed, or the
 * text is longer than `len_max`. Ends the process if memory is exhausted. */
bool rdb_take_text(struct rdb_reader *reader, size_t len_max, struct rdb_text *text);
void rdb_text_free(struct rdb_text *text);

/* --- Values ------------------------------------------------------------------------------------------------------- */

/* The values are those of enum keyspace_type. */
enum rdb_kind { RDB_STRING = 0, RDB_LIST, RDB_SET, RDB_ZSET, RDB_HASH, RDB_STREAM, RDB_JSON = 32, RDB_BLOOM };
/* The type byte of all module values. */
#define RDB_TYPE_MODULE 7u

/* Describes the encoding that a value's type byte stands for. */
struct rdb_type;
/* Returns the type, or NULL if it does not exist, Lockstep does not support it, or it is RDB_TYPE_MODULE. */
const struct rdb_type *rdb_type_find(unsigned type, unsigned version);
/* As rdb_type_find, but also finds module types, by the name with which `value` begins. */
const struct rdb_type *rdb_type_of(unsigned type, const struct rdb_reader *value);
enum rdb_kind rdb_type_kind(const struct rdb_type *type);
/* Returns the stream format: 1, or 2 from Redis 7.0, 3 from 7.2, 4 from 8.6, and 5 from 8.8; 0 for other types. */
unsigned rdb_stream_form(const struct rdb_type *type);

/* Skips the value that follows a type byte, without decoding its strings. `*bytes` is a bound of what the value will
 * add to store_memory, and of the memory that is needed to read it. Returns false if the bytes are malformed. */
bool rdb_value_skip(struct rdb_reader *reader, const struct rdb_type *type, uint64_t *bytes);

/* One element of a list, set, sorted set or hash. */
struct rdb_element {
    struct iovec name;    /* a member, the name of a field, or the element of a list */
    struct iovec value;   /* the value of a field */
    double score;         /* the score of a member; never NaN */
    uint64_t deadline_ms; /* the deadline of a field, or UINT64_MAX if it has none */
};
#define RDB_TEXT_BYTES_MAX ((size_t)512 * 1024 * 1024)

enum rdb_next { RDB_ELEMENT, RDB_END, RDB_MALFORMED };

/* Elements packed into one text: see rdb/packed.c. */
struct rdb_packed {
    const uint8_t *at, *end;
    unsigned width; /* the width of an intset's integers; in a zipmap, nonzero if a value follows */
};

/* A walk over the elements of a value. */
struct rdb_elements {
    /* private */
    struct rdb_reader *reader;
    const struct rdb_type *type;
    uint64_t left;     /* elements, or nodes of a list, that were not begun yet */
    uint64_t first_ms; /* the earliest deadline of a field */
    struct rdb_packed packed;
    struct rdb_text texts[2], node;
};
/* Begins a walk. `reader` must be just past the type byte of a list, set, sorted set or hash. Returns false if the
 * bytes are malformed. Either way, rdb_elements_close must follow. */
bool rdb_elements_open(struct rdb_elements *elements, struct rdb_reader *reader, const struct rdb_type *type);
/* Reads the next element, which is borrowed until the next call. Equal names may come twice. */
enum rdb_next rdb_elements_next(struct rdb_elements *elements, struct rdb_element *element);
void rdb_elements_close(struct rdb_elements *elements);

/* An entry of a stream, whose `fields` alternate between names and values. */
struct rdb_entry {
    uint64_t ms, seq; /* its id */
    const struct iovec *fields;
    unsigned n; /* names and values together */
};
/* A stream entry with more fields counts as malformed: no command could have added it. */
#define RDB_FIELDS_MAX (1u << 19)

/* A walk over the entries of a stream. What follows them are its consumer groups. */
struct rdb_entries {
    /* private */
    struct rdb_reader *reader;
    uint64_t nodes, left; /* nodes that were not begun yet, and entries of this one */
    uint64_t id[2];       /* the base of the node's delta-encoded entry ids */
    struct rdb_packed packed;
    struct rdb_text node;
    struct rdb_text *names, *texts; /* the names that entries of the node share, and the texts of an entry */
    struct iovec *fields;
    unsigned n_names, capacity;
};
/* These work like rdb_elements_open, rdb_elements_next and rdb_elements_close. */
bool rdb_entries_open(struct rdb_entries *entries, struct rdb_reader *reader);
enum rdb_next rdb_entries_next(struct rdb_entries *entries, struct rdb_entry *entry);
void rdb_entries_close(struct rdb_entries *entries);

/* --- Values of modules -------------------------------------------------------------------------------------------- */

/* Skips a value or the auxiliary data of any module. Returns false if the bytes are malformed. */
bool rdb_module_skip(struct rdb_reader *reader);
/* Reads the name of the module type whose value or auxiliary data `reader` is at. It is empty if the input ends. */
#define RDB_MODULE_NAME_BYTES 10u
void rdb_module_name(const struct rdb_reader *reader, char name[RDB_MODULE_NAME_BYTES]);

/* The functions below return false if the bytes are malformed or exceed a limit of the type, or if `each` does. */

/* Reads a JSON document, as JSON.GET would reply it. On success, rdb_text_free must follow. */
bool rdb_take_json(struct rdb_reader *reader, struct rdb_text *text);
/* Reads a Bloom filter as chunks of BF.SCANDUMP: the header, and one for each layer. They are borrowed. */
bool rdb_take_bloom(struct rdb_reader *reader, bool (*each)(void *ctx, uint64_t iterator, struct iovec chunk),
                    void *ctx);

/* Turns a document or a filter into commands that create `key`, which must not exist. Executing them again from any
 * command on does no harm, unless that command `is_joined` to the one before, or to the removal of the key. */
struct rdb_chunks {
    struct iovec key;
    size_t bytes; /* the most data in one command; only a longer string in a document exceeds it */
    bool (*each)(void *ctx, const struct iovec *argv, unsigned argc, bool is_joined);
    void *ctx;
};
bool rdb_take_chunks(struct rdb_reader *reader, const struct rdb_type *type, const struct rdb_chunks *to);

/* --- Writing ------------------------------------------------------------------------------------------------------ */

/* The first byte of a string encoded as a 1-byte integer. The next two codes mean 2 and 4 bytes. */
#define RDB_TEXT_INTEGER 0xC0u
#define RDB_LENGTH_BYTES_MAX 9u
/* Encodes a length, and returns the number of bytes written. */
size_t rdb_put_length(uint8_t to[RDB_LENGTH_BYTES_MAX], uint64_t length);

#endif
