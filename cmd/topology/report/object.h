/* Reads members of a JSON object, which may be NULL. A member of the wrong type counts as missing. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_OBJECT_H
#define LOCKSTEP_TOPOLOGY_REPORT_OBJECT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

/* Borrows the text from the object. A missing member gives "". */
static inline const char *object_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return text != NULL ? text : "";
}

/* Copies the result of object_text, and truncates it if it is too long. */
static inline void object_copy_text(const json_t *object, const char *name, char *text, size_t size)
{
    (void)snprintf(text, size, "%s", object_text(object, name));
}

/* Returns an integer member, or 0 if it is missing. */
static inline json_int_t object_integer(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

/* Returns an integer member, or 0 if it is missing or negative. */
static inline uint64_t object_number(const json_t *object, const char *name)
{
    return object_integer(object, name) > 0 ? (uint64_t)object_integer(object, name) : 0;
}

static inline bool object_flag(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

/* True if the result of object_text is `text`. */
static inline bool object_is(const json_t *object, const char *name, const char *text)
{
    return strcmp(object_text(object, name), text) == 0;
}

/* Reads an integer member. If it is missing or negative, returns false and leaves `number` as it is. */
static inline bool object_read_number(const json_t *object, const char *name, uint64_t *number)
{
    const bool ok = json_is_integer(json_object_get(object, name)) && object_integer(object, name) >= 0;

    *number = ok ? object_number(object, name) : *number;
    return ok;
}

/* Copies a string member. If it is missing or too long, returns false and leaves `text` as it is. */
static inline bool object_read_text(const json_t *object, const char *name, char *text, size_t size)
{
    const bool ok = json_is_string(json_object_get(object, name)) && strlen(object_text(object, name)) < size;

    if (ok) {
        object_copy_text(object, name, text, size);
    }
    return ok;
}

/* Borrows the first object of an array whose member `name` is `text`. Returns NULL if there is none. */
static inline json_t *object_find(const json_t *array, const char *name, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (object_is(json_array_get(array, i), name, text)) {
            return json_array_get(array, i);
        }
    }
    return NULL;
}

#endif
