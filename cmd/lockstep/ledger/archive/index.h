/* The index of an archive: an authenticated skip list with one small file for each segment. A node has the checksum of
 * its segment, and links to O(log n) earlier nodes. The ledger keeps the *seal*, a link to the newest node. So a reader
 * finds and verifies any segment from the live ledger, without reading another segment, or any older file.
 *
 * A link is "NUMBER:SHA256", and names its file. So writers never conflict, and what a crash or a restore leaves over
 * is never read. */
#ifndef LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEX_H
#define LOCKSTEP_LOCKSTEP_LEDGER_ARCHIVE_INDEX_H

#include "cmd/lockstep/ledger/archive/segments.h"

#define INDEX_LINK_MAX JOURNAL_SEAL_MAX
#define INDEX_DEPTH_MAX 66u

/* These read and write the file of an index node or of a checkpoint part. */
bool index_file_read(struct segments *segments, const char *link, struct lines *content);
bool index_file_write(struct segments *segments, uint64_t number, const struct lines *content,
                      char link[INDEX_LINK_MAX]);

/* Zero-initialize this struct, and free content.data at the end. */
struct index_node {
    char link[INDEX_LINK_MAX];       /* the link to this node */
    char digest[TRAILER_DIGEST_MAX]; /* the segment's checksum */
    uint64_t number;
    uint64_t n, ms;        /* the number and time of the segment's last entry */
    struct chain chain;    /* the hash chain after that entry */
    uint64_t first;        /* the segment with which the index begins */
    uint64_t checkpoint;   /* the newest segment so far that has a checkpoint; 0: none */
    uint64_t due_bytes;    /* bytes of further segments until the next checkpoint */
    uint64_t watermark_ms; /* the highest watermark of all segments so far */
    /* The newest segment so far that has a transfer whose id is below that watermark; 0: none. A replay makes such
     * transfers, and the watermarks of earlier segments don't hold for them. */
    uint64_t late;
    struct lines content;
};
bool index_node_read(struct segments *segments, const char *link, struct index_node *node);
/* Writes a node, and sets its `link` and `content`. `previous` is all zeros before the first node. `parts` are from
 * checkpoint_write, or empty. */
bool index_node_write(struct segments *segments, struct index_node *node, const struct index_node *previous,
                      const struct lines *parts);

/* Keeps the path of the last search, so that a walk reads each node once. It is all zeros if there is no index. */
struct index {
    unsigned depth;
    struct index_node path[INDEX_DEPTH_MAX]; /* the nodes of the path, starting with the sealed one */
};
bool index_init(struct index *index, struct segments *segments, const char *seal);
void index_fini(struct index *index);
bool index_covers(const struct index *index, uint64_t number);
/* Returns the first node from `number` on whose segment reaches the time `ms`, or else the sealed node. The node is
 * borrowed until the next search. Returns NULL on failure. */
const struct index_node *index_seek(struct index *index, struct segments *segments, uint64_t number, uint64_t ms);

#endif
