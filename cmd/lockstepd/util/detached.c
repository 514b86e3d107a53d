#include "cmd/lockstepd/util/detached.h"

#include <pthread.h>

#define STACK_BYTES ((size_t)512 * 1024)

bool detached_run(void *(*run)(void *arg), void *arg)
{
    pthread_attr_t attributes;
    pthread_t thread;

    if (pthread_attr_init(&attributes) != 0) {
        return false;
    }
    const bool runs = pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED) == 0 &&
                      pthread_attr_setstacksize(&attributes, STACK_BYTES) == 0 &&
                      pthread_create(&thread, &attributes, run, arg) == 0;
    (void)pthread_attr_destroy(&attributes);
    return runs;
}
