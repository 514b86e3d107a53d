/* Turns payload into the bytes of a snapshot file for writer.c: compressed blocks, and then the trailer. Does no I/O.
 * May run on any thread, one call at a time. Format: docs/internals/FORMATS.md, section Snapshot file. */
#ifndef LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_PACK_H
#define LOCKSTEP_CONSENSUS_SNAPSHOT_FILE_PACK_H

#include "consensus/env.h"
#include "consensus/snapshot/file/format.h"

struct snapshot_packer {
    struct snapshot_position next; /* the position of the next block in the file */
    /* Output comes in whole disk blocks, but blocks of the file are not aligned to them: the rest of the last output
     * becomes the beginning of the next one. */
    uint8_t carry[ENV_BLOCK];
    size_t carry_len;
    struct snapshot_trailer trailer; /* complete after the last payload; the caller sets `end.digest` before that */
};

struct snapshot_payload {
    const uint8_t *data;
    size_t len; /* at most SNAPSHOT_BLOCK_BYTES; 0 only with `last` */
    bool last;  /* the trailer follows */
};

/* `header_check` is the checksum with which the file's header ends. */
void snapshot_packer_init(struct snapshot_packer *packer, const uint8_t *file_id, size_t header_len,
                          uint64_t header_check);
/* Returns the most bytes that one call of snapshot_pack can write. */
size_t snapshot_pack_bytes_max(void);
/* Pack the payload into `out`. Returns the length, a multiple of ENV_BLOCK, and sets its `offset` in the file. */
size_t snapshot_pack(struct snapshot_packer *packer, const struct snapshot_payload *payload, uint8_t *out,
                     uint64_t *offset);

#endif
