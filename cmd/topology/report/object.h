/* Reads members of a JSON object, which may be NULL. A member of the wrong type counts as missing. */
#ifndef LOCKSTEP_TOPOLOGY_REPORT_OBJECT_H
#define LOCKSTEP_TOPOLOGY_REPORT_OBJECT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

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

#endif
