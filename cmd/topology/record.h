/* A job as JSON text, in settings and in LOCKSTEP JOB. Format: docs/internals/FORMATS.md, section Jobs. Pure. */
#ifndef LOCKSTEP_TOPOLOGY_RECORD_H
#define LOCKSTEP_TOPOLOGY_RECORD_H

#include "cmd/topology/job.h"

/* Shortens the job's `text` if it must. False: the rest does not fit either, or out of memory. */
bool job_record_write(const struct job *job, char record[JOB_RECORD_BYTES]);
/* The record may come from a client. False: it is malformed, or of a kind that this version does not know. */
bool job_record_read(struct job *job, const char *record, size_t len);

#endif
