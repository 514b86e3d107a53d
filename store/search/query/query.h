/* Inside store/search/: one call of FT.SEARCH, from its arguments to its clauses. Owns its memory and its budget, and
 * borrows the arguments and the index. The first error ends all further work. */
#ifndef LOCKSTEP_STORE_SEARCH_QUERY_QUERY_H
#define LOCKSTEP_STORE_SEARCH_QUERY_QUERY_H

#include "store/commands/sorted/geo_earth.h"
#include "store/keyspace/keyspace.h"
#include "store/keyspace/pause.h"
#include "store/search/distance.h"
#include "store/search/index/index.h"

#define QUERY_ROWS_MAX 100000u
#define QUERY_TOO_MANY_ROWS "ERR offset + LIMIT exceeds the maximum of 100000: page by a range of a field instead"
#define QUERY_CLAUSES_MAX 32768u
#define QUERY_YIELDS_MAX 8u
/* Sorting and loading the selected rows may take this many times the budget: clients often ask for 10,000 documents. */
#define QUERY_REPLY_BUDGETS 25
/* A query that runs between log entries delays no writes, and may take this many times the budget. */
#define QUERY_SLICED_BUDGETS 100
#define QUERY_SLICE_NS 250000
#define QUERY_WORK_PER_NS 8u
/* The minimum costs of taking a candidate, and of checking it against the clauses. */
#define QUERY_RECORD_NS 30u
#define QUERY_CLAUSE_NS 15u
#define QUERY_CANCELLED "ERR the query was cancelled"
#define QUERY_NO_MEMORY "OOM not enough memory for this query"

enum clause_kind {
    CLAUSE_AND,
    CLAUSE_OR,
    CLAUSE_NOT,
    CLAUSE_ALL,
    CLAUSE_PHRASE,
    CLAUSE_VECTOR,
    /* The others match terms from `low` up to, but without, `high`: */
    CLAUSE_TERM, /* only `low` is in that range */
    CLAUSE_RANGE,
    /* These match only some of the terms in that range: */
    CLAUSE_SUFFIX,
    CLAUSE_INFIX,
    CLAUSE_WILDCARD,
    CLAUSE_FUZZY,
    CLAUSE_GEO
};

/* The value of a term in the dictionary, as of one of its versions. If zeroed, the term was not looked up. */
struct word_ref {
    uint64_t version;
    uint32_t value;
};

/* A word's position in its postings after a window: on the first unused one. Valid within one epoch of the plan. */
struct word_cursor {
    uint64_t epoch;
    struct word_list list;
    struct word_reader reader;
};

struct phrase_word {
    struct iovec term;
    bool has_star_before, has_star_after;
    struct word_ref word;
};

/* A node of the syntax tree. NULL stands for a clause of stop words only, which operators leave out. */
struct clause {
    enum clause_kind kind;
    struct clause *parent, *left, *right;
    const struct search_field *field;
    struct iovec low, high;
    struct iovec pattern; /* text to find */
    struct word_ref word;
    struct phrase_word *parts; /* the words of a phrase */
    unsigned n_parts;
    bool has_stop_words; /* the stop words of a phrase must match, too */
    double radius;       /* in edits, metres, or the vector metric */
    struct geo_point centre;
    const float *vector;
    distance_kernel *kernel;
    bool has_score;
    bool is_query_term;  /* see score.h */
    bool is_frequency;   /* it is a query term or part of one, so it yields a frequency in place of a score */
    uint32_t query_word; /* the query word that a leaf stands for, from 1; 0 if none, or if in a phrase */
    double weight;
    /* The plan */
    uint64_t estimate;   /* the postings to read for all matches; above any real count if it needs a scan */
    uint64_t reach;      /* at most so many documents are checked against it */
    bool is_scored;      /* the result needs its score */
    bool is_of_pairs;    /* its matches are a union of postings, none of them of words */
    struct clause *sink; /* the highest such union that it is part of, or itself */
    bool is_collected;   /* its matches are in `ids` */
    struct id_set ids;
    uint64_t n_documents; /* the documents that have the query term, or this part of it */
    double idf;
    /* The state of the current window */
    const uint64_t *wanted;
    struct word_cursor *cursor; /* the position in a word's postings, once they have been read */
    uint32_t next;              /* the clause has no match between the window and this id */
};

/* True if the terms that the clause matches are text words, which the dictionary has. */
static inline bool clause_is_word(const struct clause *clause)
{
    return clause->kind >= CLAUSE_TERM && clause->field->type == SEARCH_TEXT && clause->pattern.iov_len > 0;
}

struct query_plan {
    struct clause **clauses; /* all clauses of the tree, operands before their operators */
    unsigned n;
    uint64_t n_documents, n_words;
    uint64_t epoch;        /* grows whenever the index may have changed or moved */
    double average_length; /* the average length of documents, for scores */
    /* How far plan_collect has come */
    unsigned at;
    struct buffer term;
    uint32_t id;
    size_t bytes;
};

/* A value that results are sorted by, or contain. */
struct query_column {
    struct iovec name;
    const struct clause *distance;    /* if set, the value is the distance to this vector */
    const struct search_field *field; /* else, if set, it is this field of the schema */
    struct search_location location;  /* else it is here in the key; without an identifier, nowhere */
};

struct query {
    struct store *store;
    struct search_index *index;
    bool is_sliced;      /* it runs ahead of its command (pending.h), and never pauses */
    uint32_t spare_rows; /* if sliced, it keeps this many more rows than it needs */
    struct search_error error;
    int64_t budget_ns; /* the remaining budget */
    /* Options */
    unsigned dialect, offset, limit;
    bool returns_arrays; /* a column is a JSON array of all values at its path */
    bool has_content, has_scores, is_verbatim, is_descending;
    uint64_t text_fields; /* a mask of the fields in which words without a field are searched */
    struct search_options parameters;
    struct query_column *sort;    /* the SORTBY column, or NULL to sort by distance or score */
    struct query_column *columns; /* the columns to return, or NULL for the whole document */
    unsigned n_columns;
    struct clause *filter; /* the clause of FILTER and GEOFILTER; it becomes part of the tree */
    const struct scorer *scorer;
    unsigned tanh_factor;
    bool lists_matches; /* select_take_matches will be called */
    /* The query string */
    struct clause *root;
    struct clause *knn; /* the KNN clause, which is not in the tree; NULL if there is none */
    unsigned k, n_clauses, n_query_words;
    unsigned ef_runtime;                          /* the query's EF_RUNTIME, or 0 for that of the field */
    bool is_exact;                                /* KNN uses no graph */
    struct query_column yields[QUERY_YIELDS_MAX]; /* distances that have names */
    unsigned n_yields;
    struct query_plan plan;
    struct selector *selector;       /* the state of select.c */
    struct aggregation *aggregation; /* the state of FT.AGGREGATE; NULL for other commands */
    /* Scratch */
    struct buffer results; /* pointers to struct window_result */
    struct arena arena;
    struct buffer word, text;
    struct search_source source;
    struct keyspace_loan loan; /* covers the value of the open document */
};

/* Parses the arguments of FT.SEARCH. On failure, sets the query's error and returns false. Always call query_fini. */
bool query_init(struct query *query, struct store *store, struct search_index *index, const struct iovec *argv,
                unsigned argc);
/* As query_init, for a query that is all zero except for its first four members. */
bool query_read(struct query *query, const struct iovec *argv, unsigned argc);
void query_fini(struct query *query);
/* Finds what the identifier of one of the query's `columns` stands for. */
void query_resolve_column(struct query *query, struct query_column *column);

/* The whole budget of a query in this store. */
int64_t query_budget_ns(const struct store *store);
unsigned query_default_dialect(const struct store *store);
/* The slow path of query_spend: fails the query if its budget is spent, or pauses. */
void query_interrupt(struct query *query);

/* Charges `ns` of estimated CPU time to the budget, and may pause. Returns false once the query has failed. */
static inline bool query_spend(struct query *q, uint64_t ns)
{
    q->budget_ns -= (int64_t)ns;
    q->store->local.work += ns * QUERY_WORK_PER_NS;
    if (q->budget_ns < 0 || (!q->is_sliced && q->store->local.work >= PAUSE_EVERY)) {
        query_interrupt(q);
    }
    return search_ok(&q->error);
}

/* True if the query has not failed, and its slice is not over. */
static inline bool query_goes_on(const struct query *q)
{
    return search_ok(&q->error) &&
           (!q->is_sliced || q->store->local.work < (uint64_t)QUERY_SLICE_NS * QUERY_WORK_PER_NS);
}

/* Opens the query's `source` on the key of a record. Returns false if the query has failed. */
bool query_open(struct query *query, const struct search_record *record);
/* As query_open, for a key as it was at `time_ms`. Fails if `key` is NULL. */
bool query_open_key(struct query *query, const struct key *key, uint64_t time_ms);
/* Ends the loan of the document, charges what was read to the budget, and fails the query if a JSON path failed. */
void query_close(struct query *query);

#endif
