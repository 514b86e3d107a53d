#include "net/shared.h"

#include <assert.h>
#include <stdlib.h>

struct shared *shared_new(void)
{
    struct shared *shared = calloc(1, sizeof(*shared));
    if (shared != NULL) {
        shared->references = 1;
    }
    return shared;
}

void shared_release(struct shared *shared)
{
    if (shared == NULL) {
        return;
    }
    assert(shared->references > shared->queued);
    if (--shared->references > 0) {
        return;
    }
    resp_buffer_fini(&shared->bytes);
    free(shared);
}
