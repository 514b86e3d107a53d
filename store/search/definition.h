/* Inside store/search/: the definition of an index. Its stored form is the arguments of FT.CREATE (FORMATS.md, section
 * Index definitions). What is accepted is part of the log's meaning, so it depends on no library. */
#ifndef LOCKSTEP_STORE_SEARCH_DEFINITION_H
#define LOCKSTEP_STORE_SEARCH_DEFINITION_H

#include "store/merge/buffer.h"
#include "store/search.h"
#include "store/search/arena.h"
#include "store/search/components.h"
#include "store/search/options.h"
#include "store/value/json/path.h"

#define SEARCH_INDEXES_MAX 64u
#define SEARCH_FIELDS_MAX 64u
#define SEARCH_DIMENSIONS_MAX 4096u
#define SEARCH_DEFINITION_BYTES_MAX 65536u
#define SEARCH_WEIGHT_MAX 1e6

enum search_type { SEARCH_TAG, SEARCH_NUMERIC, SEARCH_TEXT, SEARCH_GEO, SEARCH_VECTOR };
enum search_metric { SEARCH_L2, SEARCH_IP, SEARCH_COSINE };
enum search_flag {
    SEARCH_CASESENSITIVE = 1u << 0,
    SEARCH_SORTABLE = 1u << 1,
    SEARCH_UNF = 1u << 2,
    SEARCH_NOSTEM = 1u << 3,
    SEARCH_NOINDEX = 1u << 4,
    SEARCH_WITHSUFFIXTRIE = 1u << 5, /* has no effect */
    SEARCH_INDEXEMPTY = 1u << 6,
    SEARCH_INDEXMISSING = 1u << 7
};
/* The keywords, indexed by value, or for flags by bit. Each list ends with NULL. */
extern const char *const search_type_names[], *const search_metric_names[], *const search_flag_names[];

/* The location of a field's value within a key. */
struct search_location {
    struct iovec identifier; /* the field of a hash, or the text of `path` */
    struct json_path path;
};

struct search_field {
    struct search_location location;
    struct iovec name; /* the name by which queries refer to the field */
    unsigned number;   /* its position in the schema */
    enum search_type type;
    unsigned flags;
    struct iovec separator; /* the byte that separates tags; may be empty */
    double weight;
    unsigned dimensions;
    enum component_type component;
    enum search_metric metric;
    bool is_hnsw;
    unsigned m, ef_construction, ef_runtime;
};

struct search_definition {
    struct store_index about;
    enum keyspace_type type;
    const char *language;
    double score;
    const struct iovec *stop_words; /* the stop words, or NULL for the default ones */
    unsigned n_stop_words;
    struct search_field fields[SEARCH_FIELDS_MAX];
    unsigned n_fields;
    struct arena arena;
    struct buffer aliases; /* memory of `about.aliases`, the only part of a definition that changes */
};

/* Writes the stored form of `argv` and `aliases` to an empty buffer. Returns false if it is too long. */
bool search_definition_encode(struct buffer *to, const struct store_index *index);
/* Copies and parses untrusted bytes. On failure, sets `error` and returns false. Always call search_definition_fini. */
bool search_definition_init(struct search_definition *definition, struct iovec stored, struct search_error *error);
void search_definition_fini(struct search_definition *definition);
/* True if the stored form is valid at this feature level. */
bool search_definition_check(struct iovec stored, unsigned level, struct search_error *error);
/* Takes over the aliases of a valid stored form that has the same arguments. */
void search_definition_set_aliases(struct search_definition *definition, struct iovec stored);

/* True if the name of a key has one of the prefixes. */
bool search_definition_covers(const struct search_definition *definition, struct iovec name);
/* Finds a field of the schema by name, or returns NULL. */
const struct search_field *search_definition_field(const struct search_definition *definition, struct iovec name);
/* Compiles the identifier as a path. The caller calls json_path_fini. */
void search_location_compile(struct search_location *location, unsigned level, struct search_error *error);

#endif
