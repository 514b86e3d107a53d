/* Inside store/value/json/: puts texts into elements (element.h). Splits long containers, and chooses ids and labels.
 * These choices are replicated state: changing one needs a feature level. Ends the process if memory runs out. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_LAYOUT_H
#define LOCKSTEP_STORE_VALUE_JSON_LAYOUT_H

#include "store/value/json/element.h"

struct json_layout {
    /* private */
    struct value_change *change;
    struct json_document texts; /* for reading texts from outside */
    uint64_t last_id;           /* the highest id in use since json_layout_init, or 0 if not looked up yet */
    struct json_buffer waiting; /* containers that have an id, and no elements yet */
};

void json_layout_init(struct json_layout *layout, struct value_change *change);
void json_layout_fini(struct json_layout *layout);

/* Writes the element with the node's id, label, name and text, which must lie outside the document. `cursor` is on the
 * element that it replaces, or NULL if there is none. */
void json_layout_put(struct json_layout *layout, const struct json_node *node, const struct cursor *cursor);
/* Inserts the children of the container `text` before child `index` of a split container, or at its end. */
void json_layout_insert(struct json_layout *layout, uint64_t id, uint64_t index, struct iovec text);
/* Removes the children with these labels and those between, and all that they contain. */
void json_layout_remove(struct json_layout *layout, uint64_t id, uint32_t first, uint32_t last);

/* Ends the process if the buffer has failed. */
void json_layout_require(const struct json_buffer *buffer);

#endif
