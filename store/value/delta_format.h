/* Inside store/value/: the bytes of a chunk of delta.h (docs/internals/FORMATS.md, section Batches of a move). Numbers
 * are written as the lengths of tree/packed.h.
 *
 *   flags     1 byte
 *   type      1 byte: enum keyspace_type
 *   staging   DELTA_STAGING_BYTES, with DELTA_STAGES or DELTA_UNSTAGES only: the name of a list
 *   count     a number: the elements before this chunk. If it is 0, the key's old value is removed first
 *   splices   until the end, each of them three numbers and some elements: how many elements are kept from the end of
 *             the last splice on, how many are then removed, and how many inserted, each after its length */
#ifndef LOCKSTEP_STORE_VALUE_DELTA_FORMAT_H
#define LOCKSTEP_STORE_VALUE_DELTA_FORMAT_H

#define DELTA_STAGING_BYTES 34u

enum {
    /* The splices change the staging list instead of the key. With a count of 0 and no splice they remove it. */
    DELTA_STAGES = 1,
    /* A rank replaces the splices. The staging list's elements are joined and inserted there; the list is removed. */
    DELTA_UNSTAGES = 2
};

#endif
