/* Inside store/: changes JSON documents. A command first plans all its edits against the unchanged document, which may
 * fail, and then applies them, which cannot. All texts are canonical (text.h), and are copied.
 *
 * An edit inside a value that is replaced or removed has no effect. Of equal edits of one value, the last counts. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_EDIT_H
#define LOCKSTEP_STORE_VALUE_JSON_EDIT_H

#include "store/value/json/document.h"

/* A longer container is split (element.h), unless it is a vector. A document of this length is still a small value. */
#define JSON_INLINE_BYTES_MAX 3968u
/* The most values inside a container that is stored as one text. An edit may turn each into an element. */
#define JSON_INLINE_VALUES_MAX 4096u
/* What an element adds to its text, and the most that any value takes beside the text that a client sent. */
#define JSON_ELEMENT_BYTES_MAX 12u
#define JSON_VALUE_BYTES_MAX 36u

/* Makes an empty value of type KEYSPACE_JSON the document `text`, which is at most JSON_BYTES_MAX long. */
void json_build(struct value_change *change, struct iovec text);
/* An upper bound of what a JSON text adds to store_memory as a document, or as a part of one. */
uint64_t json_bytes_bound(struct iovec text);

/* Calls json_needs for the memory that storing these canonical texts takes. */
bool json_needs_memory_for(struct json_document *document, struct iovec texts);

/* The planned edits. Initialize with zeros and a document that has a store. Failures go to the document's status. */
struct json_plan {
    struct json_document *document;
    struct json_buffer texts; /* read only: the JSON texts that all planned edits will insert */
    /* private */
    struct json_buffer edits;
};
void json_plan_fini(struct json_plan *plan);

void json_plan_replace(struct json_plan *plan, const struct json_node *node, struct iovec text);
/* Appends the characters of the JSON string `suffix` to `string`. */
void json_plan_extend(struct json_plan *plan, const struct json_node *string, struct iovec suffix);
/* Removes the children of one container from `first` to `last`, which may be the same. */
void json_plan_remove(struct json_plan *plan, const struct json_node *first, const struct json_node *last);
/* Inserts values, separated by commas, before the item `index`, or at the end if there is none. */
void json_plan_insert(struct json_plan *plan, const struct json_node *array, uint64_t index, struct iovec values);
/* Appends a member that the object lacks. `name` has its quotes. */
void json_plan_add(struct json_plan *plan, const struct json_node *object, struct iovec name, struct iovec text);
/* Applies a merge patch (RFC 7396). */
void json_plan_merge(struct json_plan *plan, const struct json_node *node, struct iovec patch);

/* Checks the plan after its last edit. On failure, sets the document's status and returns false. */
bool json_plan_check(struct json_plan *plan);
/* Applies the edits to `change`, the plan's document, invalidating its nodes. Returns how many had an effect. */
uint64_t json_plan_apply(struct json_plan *plan, struct value_change *change);

#endif
