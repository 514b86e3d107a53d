/* makecontext begins the new stack, once. From then on _setjmp and _longjmp switch between the stacks: unlike
 * swapcontext they make no system call, which would cost more than a small log entry. The C library may check that
 * longjmp only goes to callers, so that check is switched off here. Sanitizers and valgrind have to be told of each
 * stack. */
#undef _FORTIFY_SOURCE
#include "store/coroutine.h"

#include <assert.h>
#include <setjmp.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "store/keyspace/mapping.h"

#if defined(__SANITIZE_ADDRESS__)
#define HAS_ASAN 1
#elif defined(__has_feature) /* clang, which builds the fuzzers */
#define HAS_ASAN __has_feature(address_sanitizer)
#else
#define HAS_ASAN 0
#endif

#if HAS_ASAN
#include <sanitizer/asan_interface.h>
#endif
#if defined(__SANITIZE_THREAD__)
#include <sanitizer/tsan_interface.h>
#endif
#if __has_include(<valgrind/valgrind.h>)
#include <valgrind/valgrind.h>
#else
#define VALGRIND_STACK_REGISTER(start, end) 0u
#define VALGRIND_STACK_DEREGISTER(id) ((void)(id))
#endif

#define GUARD_BYTES ((size_t)64 * 1024) /* a multiple of every page size */

/* One of the two stacks, while it does not run. */
struct side {
    jmp_buf at;
    const void *bottom; /* for the address sanitizer */
    size_t bytes;
    void *fiber; /* for the thread sanitizer */
};

struct coroutine {
    struct side inside, outside;
    void (*function)(void *ctx); /* NULL if no function is running or paused */
    void *ctx;
    bool running;
    uint8_t *stack; /* begins with GUARD_BYTES that can't be touched */
    size_t stack_bytes;
    unsigned valgrind_id;
};

/* --- Switching ---------------------------------------------------------------------------------------------------- */

/* `leave` and `arrive` tell the sanitizers of a stack switch: call them just before and just after it. */
static void leave(const struct side *to, void **fake_stack)
{
#if HAS_ASAN
    __sanitizer_start_switch_fiber(fake_stack, to->bottom, to->bytes);
#endif
#if defined(__SANITIZE_THREAD__)
    __tsan_switch_to_fiber(to->fiber, 0);
#endif
    (void)to;
    (void)fake_stack;
}

static void arrive(struct side *from, void *fake_stack)
{
#if HAS_ASAN
    __sanitizer_finish_switch_fiber(fake_stack, &from->bottom, &from->bytes);
#endif
    (void)from;
    (void)fake_stack;
}

static void switch_over(struct side *from, struct side *to)
{
    void *fake_stack = NULL;

    leave(to, &fake_stack);
    if (_setjmp(from->at) == 0) {
        _longjmp(to->at, 1);
    }
    arrive(to, fake_stack);
}

/* The outermost function of the new stack. It gets the address of the coroutine in two halves, since makecontext passes
 * on nothing wider than an int. */
static void stack_main(unsigned high, unsigned low)
{
    struct coroutine *c = (struct coroutine *)((uintptr_t)high << 32 | low); /* NOLINT(performance-no-int-to-ptr) */

    arrive(&c->outside, NULL);
    for (;;) {
        switch_over(&c->inside, &c->outside);
        c->function(c->ctx);
        c->function = NULL;
    }
}

/* Enter the new stack for the first time: it comes back at once, ready for coroutine_run. */
static void stack_begin(struct coroutine *c)
{
    const uintptr_t address = (uintptr_t)c;
    void *fake_stack = NULL;
    ucontext_t context;

    (void)getcontext(&context);
    context.uc_stack.ss_sp = c->stack + GUARD_BYTES;
    context.uc_stack.ss_size = c->stack_bytes;
    context.uc_link = NULL;
    makecontext(&context, (void (*)(void))stack_main, 2, (unsigned)(address >> 32), (unsigned)address);
    leave(&c->inside, &fake_stack);
    if (_setjmp(c->outside.at) == 0) {
        (void)setcontext(&context);
    }
    arrive(&c->inside, fake_stack);
}

/* --- Interface ---------------------------------------------------------------------------------------------------- */

struct coroutine *coroutine_new(size_t stack_bytes)
{
    struct coroutine *c = calloc(1, sizeof *c);

    if (c == NULL) {
        return NULL;
    }
    c->stack_bytes = stack_bytes;
    const int as_stack = mapping_limit_bytes() != 0 ? MAP_GROWSDOWN : 0; /* so ulimit -d leaves its size to others */
    c->stack = mmap(NULL, GUARD_BYTES + c->stack_bytes, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK | as_stack, -1, 0);
    if (c->stack == MAP_FAILED) {
        free(c);
        return NULL;
    }
    (void)mprotect(c->stack, GUARD_BYTES, PROT_NONE);
    (void)madvise(c->stack, GUARD_BYTES + c->stack_bytes, MADV_NOHUGEPAGE); /* most of it is never used */
    c->inside.bottom = c->stack + GUARD_BYTES;
    c->inside.bytes = c->stack_bytes;
    c->valgrind_id = VALGRIND_STACK_REGISTER(c->inside.bottom, c->stack + GUARD_BYTES + c->stack_bytes);
#if defined(__SANITIZE_THREAD__)
    c->outside.fiber = __tsan_get_current_fiber();
    c->inside.fiber = __tsan_create_fiber(0);
#endif
    stack_begin(c);
    return c;
}

void coroutine_free(struct coroutine *c)
{
    if (c == NULL) {
        return;
    }
    assert(c->function == NULL);
#if defined(__SANITIZE_THREAD__)
    __tsan_destroy_fiber(c->inside.fiber);
#endif
#if HAS_ASAN
    __asan_unpoison_memory_region(c->inside.bottom, c->inside.bytes); /* its outermost frames never return */
#endif
    VALGRIND_STACK_DEREGISTER(c->valgrind_id);
    (void)munmap(c->stack, GUARD_BYTES + c->stack_bytes);
    free(c);
}

bool coroutine_run(struct coroutine *c, void (*function)(void *ctx), void *ctx)
{
    assert(c->function == NULL);
    c->function = function;
    c->ctx = ctx;
    return coroutine_resume(c);
}

bool coroutine_resume(struct coroutine *c)
{
    assert(c->function != NULL);
    assert(!c->running);
    c->running = true;
#if defined(__SANITIZE_THREAD__)
    c->outside.fiber = __tsan_get_current_fiber(); /* it may be another coroutine's */
#endif
    switch_over(&c->outside, &c->inside);
    c->running = false;
    return c->function == NULL;
}

void coroutine_pause(struct coroutine *c)
{
    assert(c->running);
    switch_over(&c->inside, &c->outside);
}

bool coroutine_is_running(const struct coroutine *c)
{
    return c->running;
}
