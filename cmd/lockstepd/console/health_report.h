/* What a node reports of its own shard to nodes of other shards: its warnings, and what the console shows. Format:
 * docs/internals/FORMATS.md, section Health reports. Pure. */
#ifndef LOCKSTEP_LOCKSTEPD_CONSOLE_HEALTH_REPORT_H
#define LOCKSTEP_LOCKSTEPD_CONSOLE_HEALTH_REPORT_H

#include "cmd/lockstepd/console/warnings.h"
#include "net/resp.h"

/* Once the warnings take this much, less urgent ones are only counted. */
#define HEALTH_REPORT_WARNING_BYTES 8192u
#define HEALTH_REPORT_BYTES_MAX (256u * 1024)

struct health_report {
    unsigned counts[WARNING_SEVERITIES];
    bool is_checked; /* as in struct warnings */
    struct state_levels levels;
    unsigned protection;      /* cluster_state.protection_of_shard; 0 from versions before 0.5.0 */
    uint64_t restore_point_s; /* as in cluster_state.h; 0 from versions before 0.5.0 */
    uint64_t rehearsal_s;     /* rounded down to a minute; 0 from versions before 0.6.0 */
    struct iovec warnings;    /* the encoded warnings, which health_report_next reads */
    struct iovec view;        /* groups, nodes and events, as a JSON object; may be empty */
};

/* Appends a report without a view. The caller may append one. */
void health_report_write(struct resp_buffer *out, const struct warnings *warnings, struct state_levels levels,
                         unsigned protection, uint64_t restore_point_s, uint64_t rehearsal_s);
/* Parses a report, which borrows the bytes. Returns false if they are malformed. */
bool health_report_read(struct health_report *report, struct iovec bytes);
/* Takes the first warning off `rest`. Its `shard` is empty. Returns false if there is none. */
bool health_report_next(struct iovec *rest, struct warning *warning);
/* True if the report has a warning with this code about this node (0: about no node). `report` may be NULL. */
bool health_report_has(const struct health_report *report, const char *code, uint64_t node);

#endif
