/* Inside store/: the memory of one keyspace. Small blocks come from size classes and have no header. Medium ones come
 * from spans (spans.h), and large ones from mmap. Owns its regions. Knows nothing of keys. The caller remembers each
 * block's size. Aborts when the system has no more memory. */
#ifndef LOCKSTEP_STORE_KEYSPACE_MEMORY_H
#define LOCKSTEP_STORE_KEYSPACE_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Largest block served from the size classes. */
#define MEMORY_SMALL_MAX 4096u

struct memory;

/* What a block is for; blocks of different kinds don't share pages. */
enum memory_kind {
    MEMORY_FIXED, /* stays where it is, unless its owner calls memory_defrag_block */
    MEMORY_KEY,   /* small ones may be moved by memory_tidy */
    MEMORY_SLOTS, /* hash table slots; small ones may be moved, too */
    MEMORY_KINDS
};

struct memory *memory_new(void);
void memory_free(struct memory *memory);

/* Allocates `size` bytes, at least 1, without zeroing them. Aligns to 64 if `size` is a multiple of 64, else to 2. */
void *memory_alloc(struct memory *memory, enum memory_kind kind, size_t size);
/* Free a block. `kind` and `size` are as given to memory_alloc, or any size of equal memory_usable. Takes constant
 * time: memory_give_back returns the pages to the system later. */
void memory_release(struct memory *memory, enum memory_kind kind, void *block, size_t size);
/* Blocks of at least this size start zeroed, and support memory_grow and memory_split. */
#define MEMORY_MAPPED_MIN ((size_t)1024 * 1024)
/* Makes the block hold at least `size` bytes, without a second copy. It may move. */
void *memory_grow(struct memory *memory, void *block, size_t size);
/* Returns the whole pages after the first `size` bytes, for mapping_unmap. The block is released as before. */
struct iovec memory_split(struct memory *memory, void *block, size_t size);
/* Prefetch what memory_release will touch, if this is a small block. Harmless for any other. */
void memory_prefetch(const void *block);
/* Returns the bytes that a block of `size` really holds. Depends on `size` alone. */
size_t memory_usable(size_t size);

/* Frees every block at once. Costs no more than a few list operations: the memory is reused by later allocations or
 * given back to the system by memory_give_back. */
void memory_discard(struct memory *memory);
/* Transfer all live blocks, without moving them, to a new allocator, and leave this one as after memory_discard, which
 * costs the same. Pass the result to memory_absorb in the end. */
struct memory *memory_detach(struct memory *memory);
/* Take over `other` and discard its live blocks: `memory` returns them to the system. */
void memory_absorb(struct memory *memory, struct memory *other);

/* Give back at most about `bytes` of what was discarded or released. Returns false if nothing is left. */
bool memory_give_back(struct memory *memory, size_t bytes);
/* From now on memory_give_back keeps some discarded memory for reuse: for short-lived data. */
void memory_keep_region(struct memory *memory);

/* Empty sparse pages by moving a few of their blocks, in proportion to what was released since the last call. `move`
 * copies `bytes` from one block to the other and notifies the block's owner; it must not allocate or release. Call it
 * where nobody holds a pointer into a block. */
typedef void memory_move(void *ctx, enum memory_kind kind, void *to, void *from, size_t bytes);
void memory_tidy(struct memory *memory, memory_move *move, void *ctx);

/* Defragment one block of any kind: move it if its page or span has holes, and its size class could do with fewer
 * pages. A page becomes free once this was done for all its blocks. Returns the cost: 1, or more for moving a medium
 * block. */
unsigned memory_defrag_block(struct memory *memory, enum memory_kind kind, struct iovec block, memory_move *move,
                             void *ctx);
/* Returns the total bytes of all blocks that were ever passed to memory_defrag_block. */
size_t memory_visited(const struct memory *memory);
/* Returns the total bytes that were ever allocated or released. Of small blocks, only new pages count as allocated. */
size_t memory_churn(const struct memory *memory);
/* Returns the bytes of the pages and spans that a full defragmentation would free. Takes about a microsecond. */
size_t memory_fragmented(const struct memory *memory);
/* Returns the bytes of live blocks, by memory_usable. Takes about a microsecond. */
size_t memory_used(const struct memory *memory);

/* Returns the bytes held from the system for live blocks and free space within their pages; what waits for
 * memory_give_back is not counted. */
size_t memory_bytes(const struct memory *memory);
/* As memory_bytes, plus all holes that still take address space. */
size_t memory_mapped(const struct memory *memory);
/* Returns the size of the mappings that wait for memory_give_back, with their holes. It visits each of them. */
size_t memory_garbage(const struct memory *memory);
/* Returns the process's limit on address space, in bytes, when this allocator was made, or 0 if none. */
size_t memory_limit(const struct memory *memory);

#endif
