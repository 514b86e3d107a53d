/* Inside store/value/json/: how a document lies in a collection (docs/internals/FORMATS.md, section JSON documents).
 *
 * A value is *inline*, as its canonical text, unless it is a long array or object. Such a container is *split*: it gets
 * an id, a head element, and one element for each child, and its parent holds a reference to the id. So a change
 * rewrites only one element. The parent of a split container is split too, and the root is the only child of id 0.
 *
 *   id      a number (fields.h): odd for an object, even for an array. Greater than the id of the parent
 *   label   4 bytes that order the children; 0 in the head, which ends here
 *   name    in an object: `"name":`
 *   value   canonical text, or `#` and an id
 *
 * Elements are ordered by id and label, so the tree's ranks find an array's items. Its map finds members by name. */
#ifndef LOCKSTEP_STORE_VALUE_JSON_ELEMENT_H
#define LOCKSTEP_STORE_VALUE_JSON_ELEMENT_H

#include "store/value/fields.h"
#include "store/value/json/document.h"

#define JSON_REFERENCE '#'
#define JSON_ROOT_LABEL 1u
/* One above the greatest label. */
#define JSON_LABELS (UINT64_C(1) << 32)
#define JSON_KEY_BYTES_MAX (NUMBER_BYTES_MAX + 4)

static inline bool json_id_is_object(uint64_t id)
{
    return id % 2 == 1;
}

static inline bool json_is_split(const struct json_node *node)
{
    return node->len > 0 && node->text[0] == JSON_REFERENCE;
}

/* The id to which a split node refers. */
uint64_t json_split_id(const struct json_node *node);
/* Decodes an element. The node's depth is 0. For a head, its length is 0 as well. */
struct json_node json_element_read(struct iovec element);
/* Writes id and label, and returns their length. */
size_t json_element_key(uint8_t to[JSON_KEY_BYTES_MAX], uint64_t id, uint32_t label);
/* As value_find, for the element with this id and label. `label` may be JSON_LABELS. */
bool json_element_find(const struct value *value, uint64_t id, uint64_t label, struct cursor *cursor);
/* The number of elements that sort before this id and label. */
uint64_t json_element_rank(const struct value *value, uint64_t id, uint64_t label);
bool json_element_find_member(const struct value *value, uint64_t id, struct iovec name, struct json_node *member);

static inline bool json_has_name(const struct json_node *node, struct iovec name)
{
    return node->name_len == name.iov_len + 1 && memcmp(node->text - node->name_len, name.iov_base, name.iov_len) == 0;
}

#endif
