/* Keeps the large blocks of base/swappable.h in files while memory is short. Leaders don't know of each other, so their
 * entries may meet at any node, and none can be refused there. The system may write the pages of a file out to make
 * way, where it would end the process for as much heap. The files have no name, and go with their blocks.
 *
 * Only the thread that has called swap_start gets such blocks. Another one makes and removes the files, so that a disk
 * that hangs stops the caller only if it can't do without. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_LIMITS_SWAP_H
#define LOCKSTEP_LOCKSTEPD_NODE_LIMITS_SWAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The smallest page of any system. */
#define SWAP_ALIGNMENT 4096u

enum swap_need {
    SWAP_NEEDLESS,
    SWAP_WANTED, /* the heap will do if the disk does not answer soon */
    SWAP_NEEDED  /* the heap would end the process */
};

struct swap_config {
    const char *dir; /* borrowed until swap_stop */
    enum swap_need (*need)(void *ctx, uint64_t bytes);
    bool (*has_capacity)(void *ctx, uint64_t queued, uint64_t bytes); /* implements swap_heap_has_capacity */
    void *ctx;
};

struct swap_stats {
    uint64_t bytes;    /* in files now */
    uint64_t blocks;   /* that were ever put into files */
    bool is_in_memory; /* the directory's file system is, so its files take as much as the heap */
};

/* Call it once. */
void swap_start(const struct swap_config *config);
/* Blocks that exist stay valid. */
void swap_stop(void);
struct swap_stats swap_stats(void);
/* Returns why files of so many bytes can't be counted on now, or NULL. */
const char *swap_why_blocked(uint64_t bytes);
/* Returns a new block, or NULL if it is not wanted in a file, or no file can be made. */
void *swap_map(size_t bytes);
/* True if the heap may grow by so many bytes that can be refused. Always true on other threads. */
bool swap_heap_has_capacity(size_t queued, size_t bytes);
/* Any thread. Returns the size of a block of swap_map, and 0 for any other address. */
size_t swap_bytes_of(const void *address);
/* Any thread. Frees a block of swap_map. Returns false for any other address. */
bool swap_unmap(void *address);

#endif
