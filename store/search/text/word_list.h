/* Inside store/search/: the postings of one word: document ids with the word's frequency in each. They are kept in
 * blocks of delta-coded varints. The blocks' headers have their last ids, so a reader skips by binary search. Exists
 * only in memory. */
#ifndef LOCKSTEP_STORE_SEARCH_TEXT_WORD_LIST_H
#define LOCKSTEP_STORE_SEARCH_TEXT_WORD_LIST_H

#include "store/keyspace/memory.h"

struct word_block {
    uint32_t last, len;
    union {
        uint8_t here[8];
        uint8_t *elsewhere;
    };
};

/* A zeroed list is empty. Most words are rare, and their lists need no further memory. */
struct word_list {
    uint32_t n_blocks;
    union {
        struct word_block one;
        struct word_block *many;
    };
};

struct word_posting {
    uint32_t id, count; /* the id is below 2^31 */
};

/* Returns a list of one posting, whose count must be below 128. The list allocates no memory. */
struct word_list word_list_of(struct word_posting posting);
/* Adds or changes a posting. A count of 0 removes it. */
void word_list_set(struct word_list *list, struct memory *memory, struct word_posting posting);
/* Calls memory_defrag_block for all of the list's memory. `move` gets the address of the pointer. */
unsigned word_list_compact(struct word_list *list, struct memory *memory, memory_move *move);

/* A reader of one block. It is valid until the list changes or moves. */
struct word_reader {
    const uint8_t *at, *end;
    struct word_posting posting;
    uint32_t block;
};
/* Opens the first block with an id of at least `id`. Returns false if there is none. */
bool word_list_seek(const struct word_list *list, uint32_t id, struct word_reader *reader);
/* As word_list_seek, for a reader of this list that is in an earlier block. Fast if the block is near. */
bool word_list_advance(const struct word_list *list, uint32_t id, struct word_reader *reader);

/* The highest id in the reader's block. */
static inline uint32_t word_list_last(const struct word_list *list, const struct word_reader *reader)
{
    return list->n_blocks > 1 ? list->many[reader->block].last : list->one.last;
}

/* Decodes a varint that this process has written, so it checks no bounds. */
static inline uint32_t word_take_varint(const uint8_t **at)
{
    uint32_t number = *(*at)++;
    if (number >= 128) {
        number &= 127;
        for (unsigned shift = 7, byte = 128; byte >= 128; shift += 7) {
            byte = *(*at)++;
            number |= (byte & 127) << shift;
        }
    }
    return number;
}

/* Reads the next posting. At the end of the block, returns false and leaves `posting` unchanged. */
static inline bool word_reader_next(struct word_reader *r)
{
    if (r->at == r->end) {
        return false;
    }
    const uint32_t code = word_take_varint(&r->at);
    r->posting.id += code >> 1;
    r->posting.count = (code & 1) != 0 ? word_take_varint(&r->at) : 1;
    return true;
}

#endif
