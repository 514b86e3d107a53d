/* Inside store/search/: one call of FT.SEARCH, from its arguments to its clauses. Owns its memory and its budget, and
 * borrows the arguments and the index. The first error ends all further work. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_QUERY_H
#define LOCKSTEP_STORE_SEARCH_QUERY_QUERY_H

#include "store/commands/sorted/geo_earth.h"
#include "store/search/distance.h"
#include "store/search/index/index.h"

#define QUERY_ROWS_MAX 100000u
#define QUERY_CLAUSES_MAX 32768u
#define QUERY_YIELDS_MAX 8u
/* Sorting and loading the selected rows may take so many budgets: libraries routinely ask for 10,000 documents. */
#define QUERY_REPLY_BUDGETS 25
/* The least that it costs to take a candidate, and to check it against the clauses. */
#define QUERY_RECORD_NS 30u
#define QUERY_CLAUSE_NS 15u
#define QUERY_NO_MEMORY "OOM not enough memory for this query"

enum clause_kind {
    CLAUSE_AND,
    CLAUSE_OR,
    CLAUSE_NOT,
    CLAUSE_ALL,
    CLAUSE_PHRASE, /* is verified against the key */
    CLAUSE_VECTOR,
    /* The others match terms from `low` up to, but without, `high`: */
    CLAUSE_TERM, /* only `low` is in that range */
    CLAUSE_RANGE,
    /* ... and these only some of them: */
    CLAUSE_SUFFIX,
    CLAUSE_INFIX,
    CLAUSE_FUZZY,
    CLAUSE_GEO
};

/* A node of the syntax tree. NULL stands for a clause of stop words only, which operators leave out. */
struct clause {
    enum clause_kind kind;
    struct clause *parent, *left, *right;
    const struct search_field *field;
    struct iovec low, high;
    struct iovec pattern; /* text to find; of a phrase as by clause_phrase_text */
    bool has_stop_words;  /* of a phrase: they count, too */
    double radius;        /* in edits, metres, or the vector metric */
    struct geo_point centre;
    const float *vector;
    distance_kernel *kernel;
    bool has_score;
    double weight;
    /* The plan */
    uint64_t estimate; /* the postings to read for all its matches. Above any real count: it has to scan */
    bool is_exact;     /* those postings give only matches */
    double idf;
    /* Of the current document */
    bool matches;
    double score;
};

/* A value that results are sorted by, or contain. */
struct query_column {
    struct iovec name;
    const struct clause *distance;    /* to this vector; or else ... */
    const struct search_field *field; /* ... of the schema; or else ... */
    struct search_location location;  /* ... anywhere in the key. Without an identifier: nowhere */
};

struct query {
    struct store *store;
    const struct search_index *index;
    struct search_error error;
    int64_t budget_ns; /* what is left */
    /* Options */
    unsigned dialect, offset, limit;
    bool has_content, has_scores, is_verbatim, is_descending;
    uint64_t text_fields; /* bits: where words without a field are looked for */
    struct search_options parameters;
    struct query_column *sort;    /* NULL: by distance or score */
    struct query_column *columns; /* NULL: the whole document */
    unsigned n_columns;
    /* The query string */
    struct clause *root;
    struct clause *knn; /* NULL: none. Not in the tree */
    unsigned k, n_clauses;
    struct query_column yields[QUERY_YIELDS_MAX]; /* distances that have names */
    unsigned n_yields;
    /* Scratch */
    struct arena arena;
    struct buffer word, text;
    struct search_source source;
};

/* Parses the arguments of FT.SEARCH. False: see `error`. Call query_fini in both cases. */
bool query_init(struct query *query, struct store *store, const struct search_index *index, const struct iovec *argv,
                unsigned argc);
void query_fini(struct query *query);

/* The whole budget of a query in this store. */
int64_t query_budget_ns(const struct store *store);
/* Counts work by its estimated time, and may pause. False: the query has failed, now or before. */
bool query_spend(struct query *query, uint64_t ns);
/* At least so much work is still to come. False: the budget lacks it, so the query has failed without doing it. */
bool query_expect(struct query *query, uint64_t ns);
/* Opens `source` on the key of a record. False: the query has failed. */
bool query_open(struct query *query, const struct search_record *record);
/* Accounts for what was read since then, and fails the query if a path did. */
void query_close(struct query *query);

#endif
