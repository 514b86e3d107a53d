/* Inside memory.c and spans.c: tells AddressSanitizer which blocks are free. */
#ifndef LOCKSTEP_STORE_KEYSPACE_POISON_H
#define LOCKSTEP_STORE_KEYSPACE_POISON_H

#if defined(__SANITIZE_ADDRESS__)
#include <sanitizer/asan_interface.h>
#define POISON(address, len) ASAN_POISON_MEMORY_REGION(address, len)
#define UNPOISON(address, len) ASAN_UNPOISON_MEMORY_REGION(address, len)
#else
#define POISON(address, len) ((void)(address), (void)(len))
#define UNPOISON(address, len) ((void)(address), (void)(len))
#endif

#endif
