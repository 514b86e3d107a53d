/* A write that admission has refused may still need a record in the log. This *substitute* replies the error in its
 * place. It is a lookup of an earlier run (store/idmp.h), or the removal of an item (store/item.h). Any thread. */
#ifndef LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SUBSTITUTE_H
#define LOCKSTEP_LOCKSTEPD_EXECUTOR_WRITES_SUBSTITUTE_H

#include "store/idmp.h"
#include "store/item.h"

union substitute {
    struct store_idmp_lookup recall;
    struct item_removal removal;
};

/* Returns the substitute's request, which borrows from the arguments, or NULL if the write needs none. */
static inline const struct store_request *substitute_init(union substitute *substitute,
                                                          const struct store_request *refused, const char *error,
                                                          unsigned feature_level)
{
    if (item_removal_init(&substitute->removal, refused, error, feature_level)) {
        return &substitute->removal.request;
    }
    return store_idmp_lookup_init(&substitute->recall, refused, error) ? &substitute->recall.request : NULL;
}

#endif
