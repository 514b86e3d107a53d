/* The table of metrics (table.def): its rows, and their values in a sample. Knows nothing of the formats in which
 * they are shown. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_METRICS_TABLE_H
#define LOCKSTEP_LOCKSTEPD_METRICS_TABLE_H

#include "cmd/lockstepd/metrics/sample.h"
#include "net/resp.h"

/* When INFO shows a row. INFO_MERGING and INFO_TIERING hold for the other outputs too. */
enum info_condition {
    INFO_ALWAYS,
    INFO_LEADER,
    INFO_FOLLOWER,
    INFO_LOADING,
    INFO_LOADING_SNAPSHOT,
    INFO_SHARDED,
    INFO_MERGING,
    INFO_TIERING
};

/* The outputs other than INFO. Each has its own names and order. */
enum metric_view { VIEW_PROMETHEUS, VIEW_PROMETHEUS_GROUP, VIEW_STATUS, VIEW_STATUS_GROUP, VIEW_CONSOLE, VIEWS };
#define VIEW_ROWS_MAX 128u

struct metric {
    const char *name;    /* the name in INFO */
    unsigned row;        /* private */
    const char *meaning; /* what the metric means, or NULL if this row is the title of a section of INFO */
    bool is_default;     /* for a title: INFO without arguments shows the section */
    enum info_condition when;
    bool is_other; /* INFO does not show it */
    bool has_human;
    bool is_counter;
    const char *help;
    struct {
        unsigned place; /* position in the view, from 1; 0: the view does not show the row */
        const char *name;
    } views[VIEWS];
};

/* The table ends with a row that has no name. */
extern const struct metric metrics[];

/* Writes what is more than one value: lines of INFO, or a JSON value. If it writes nothing, the row is left out. */
typedef void metric_writer(struct resp_buffer *out, struct sample *s, const struct group_sample *g);

struct metric_value {
    enum { METRIC_UNKNOWN, METRIC_FLAG, METRIC_NUMBER, METRIC_SIGNED, METRIC_REAL, METRIC_TEXT, METRIC_WRITER } kind;
    union {
        uint64_t number; /* also of a flag; 0 if unknown */
        int64_t signed_number;
        double real;
        const char *text; /* borrowed until the sample's next value */
        metric_writer *writer;
    };
};

/* Returns a row's value for one group of the sample, or for the whole node if `g` is NULL. */
struct metric_value metric_read(const struct metric *row, struct sample *s, const struct group_sample *g);
/* Writes a value as plain text: flags are 0 or 1, and reals have two decimals. The value must not be a writer. */
void metric_value_write(struct resp_buffer *out, struct metric_value value);
/* Lists the rows of a view that apply to `s`, or all if `s` is NULL, in the view's order. Returns their number. */
unsigned metrics_of_view(enum metric_view view, const struct sample *s, const struct metric *rows[VIEW_ROWS_MAX]);

#endif
