/* Removes users' data from what nodes say about themselves. It works by allowlist: a text stays only in a field that is
 * known to be harmless, so a field that a later version adds can't leak one. */
#ifndef LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_REDACT_H
#define LOCKSTEP_LOCKSTEP_CLUSTER_STATUS_REDACT_H

#include <jansson.h>

/* Replaces all texts outside the allowlist. Takes the document and gives it back, or NULL if memory runs out. */
json_t *redact_texts(json_t *document);

/* In these replies (query.h) users also choose numbers, or the names of fields. Each function takes the reply, and
 * gives what may go into a document for redact_texts, or NULL if the reply is NULL. */
json_t *redact_info(json_t *info);
json_t *redact_config(json_t *reply);
json_t *redact_clients(json_t *reply);
/* This one also borrows `info`, which has the names of the real commands. */
json_t *redact_slowlog(json_t *reply, const json_t *info);

#endif
