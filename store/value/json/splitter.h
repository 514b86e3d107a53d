/* Inside store/value/json/: splits a long JSON text into chunks that are JSON texts themselves. yyjson can't pause, and
 * needs 16 bytes for each value, so it gets one chunk at a time. The text is valid if all chunks are. Pure.
 *
 * At a split, one chunk gets a placeholder and closes all containers. The next one reopens them around another
 * placeholder, or the rest of a string:
 *
 *   {"a":[1,2,3],"b":4}   becomes   {"a":[1,2,0]}   and   {"":[0,3],"b":4}
 *   ["long text",1]       becomes   ["long",0]      and   [" text",1] */
#ifndef LOCKSTEP_STORE_VALUE_JSON_SPLITTER_H
#define LOCKSTEP_STORE_VALUE_JSON_SPLITTER_H

#include "store/value/json/text.h"

/* A chunk ends at the first comma between values after this many bytes, or inside a string of that length. */
#define JSON_CHUNK_BYTES 65536u
/* Zero bytes that follow a chunk in its buffer. */
#define JSON_CHUNK_PADDING 32u

/* Initialize with zeros, and set `text` and `chunk_bytes`. The caller frees the buffer with json_buffer_fini. */
struct json_splitter {
    /* public */
    struct iovec text;
    size_t chunk_bytes;
    struct json_buffer chunk;
    size_t begin, end;     /* the part of the text that the chunk covers */
    unsigned placeholders; /* the names and values that were added at the chunk's end */
    bool ends_in_string;
    /* private */
    size_t reopening_len;
    unsigned depth;
    bool is_object[JSON_DEPTH_MAX];
};

/* Replaces the chunk by the next one. */
enum json_status json_splitter_next(struct json_splitter *splitter);
/* Converts an offset in the chunk to one in the text. */
size_t json_splitter_offset(const struct json_splitter *splitter, size_t offset);

#endif
