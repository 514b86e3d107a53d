#include "store/value/types.h"

#include <assert.h>

const char *keyspace_type_name(enum keyspace_type type)
{
#define VALUE_TYPE(constant, id, name, level) [constant] = (name),
    static const char *const names[] = {[KEYSPACE_STRING] = "string", VALUE_TYPES(VALUE_TYPE)};
#undef VALUE_TYPE
    assert(type == KEYSPACE_STRING || value_type_known(type));
    return names[type];
}

bool value_type_allowed(unsigned type, unsigned level)
{
#define VALUE_TYPE(constant, id, name, first_level) [constant] = (first_level),
    static const uint8_t levels[] = {VALUE_TYPES(VALUE_TYPE)};
#undef VALUE_TYPE
    return value_type_known(type) && level >= levels[type];
}
