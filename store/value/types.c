#include "store/value/types.h"

#include <assert.h>

const char *keyspace_type_name(enum keyspace_type type)
{
#define VALUE_TYPE(constant, id, name) [constant] = (name),
    static const char *const names[] = {[KEYSPACE_STRING] = "string", VALUE_TYPES(VALUE_TYPE)};
#undef VALUE_TYPE
    assert(type == KEYSPACE_STRING || value_type_known(type));
    return names[type];
}
