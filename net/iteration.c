#include "net/iteration.h"

#include <assert.h>

static void iteration_idle_cb(uv_idle_t *handle)
{
    struct iteration *iteration = handle->data;
    if (iteration->work != NULL) {
        iteration->work(iteration);
    }
}

static void iteration_prepare_cb(uv_prepare_t *handle)
{
    struct iteration *iteration = handle->data;
    if (!iteration->awake) {
        return;
    }
    /* Reset before the call: `flush` itself may lead to new work, which calls iteration_schedule. */
    iteration->awake = false;
    if (iteration->flush(iteration)) {
        iteration->awake = true;
    }
    if (!iteration->awake && !uv_is_closing((uv_handle_t *)&iteration->idle)) {
        uv_idle_stop(&iteration->idle);
    }
}

static void iteration_check_cb(uv_check_t *handle)
{
    struct iteration *iteration = handle->data;
    iteration->number++;
}

int iteration_init(struct iteration *iteration, uv_loop_t *loop)
{
    assert(iteration->flush != NULL);
    iteration->number = 1;
    iteration->awake = false;
    iteration->open = 0;
    iteration->closed = NULL;
    /* These calls never fail in libuv. */
    uv_prepare_init(loop, &iteration->prepare);
    uv_check_init(loop, &iteration->check);
    uv_idle_init(loop, &iteration->idle);
    iteration->prepare.data = iteration;
    iteration->check.data = iteration;
    iteration->idle.data = iteration;
    iteration->open = 3;
    uv_prepare_start(&iteration->prepare, iteration_prepare_cb);
    uv_check_start(&iteration->check, iteration_check_cb);
    uv_unref((uv_handle_t *)&iteration->prepare);
    uv_unref((uv_handle_t *)&iteration->check);
    return 0;
}

void iteration_schedule(struct iteration *iteration)
{
    if (iteration->awake || iteration->closed != NULL) {
        return;
    }
    iteration->awake = true;
    uv_idle_start(&iteration->idle, iteration_idle_cb);
}

static void iteration_closed_cb(uv_handle_t *handle)
{
    struct iteration *iteration = handle->data;
    assert(iteration->open > 0);
    if (--iteration->open == 0) {
        iteration->closed(iteration);
    }
}

void iteration_close(struct iteration *iteration, void (*closed)(struct iteration *iteration))
{
    assert(iteration->closed == NULL);
    assert(closed != NULL);
    iteration->closed = closed;
    iteration->awake = false;
    uv_close((uv_handle_t *)&iteration->prepare, iteration_closed_cb);
    uv_close((uv_handle_t *)&iteration->check, iteration_closed_cb);
    uv_close((uv_handle_t *)&iteration->idle, iteration_closed_cb);
}
