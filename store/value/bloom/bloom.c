/* No command makes such a value yet, so no element is valid. */
#include "store/value/types.h"

static bool valid(struct iovec element)
{
    (void)element;
    return false;
}

const struct value_type value_bloom = {.type = KEYSPACE_BLOOM, .valid = valid};
