/* A job as JSON text, in settings and in LOCKSTEP JOB. Format: docs/internals/FORMATS.md, section Jobs. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_RECORD_H
#define LOCKSTEP_TOPOLOGY_RECORD_H

#include "cmd/topology/job.h"

/* Encodes the job, and shortens its `text` if needed. Returns false if it still does not fit, or memory runs out. */
bool job_record_write(const struct job *job, char record[JOB_RECORD_BYTES]);
/* Decodes a record, which may come from a client. Returns false if it is malformed, or its kind is unknown. */
bool job_record_read(struct job *job, const char *record, size_t len);

#endif
