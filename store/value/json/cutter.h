/* Inside store/value/json/: cuts a long JSON text into pieces that are JSON texts themselves. yyjson can't
 * pause, and needs 16 bytes for each value, so it gets one piece at a time. The text is valid if all pieces are. Pure.
 *
 * At a cut, one piece gets a placeholder and closes all containers. The next one reopens them around another
 * placeholder, or the rest of a string:
 *
 *   {"a":[1,2,3],"b":4}   becomes   {"a":[1,2,0]}   and   {"":[0,3],"b":4}
 *   ["long text",1]       becomes   ["long",0]      and   [" text",1] */
#ifndef LOCKSTEP_STORE_VALUE_JSON_CUTTER_H
#define LOCKSTEP_STORE_VALUE_JSON_CUTTER_H

#include "store/value/json/text.h"

/* A piece ends at the first comma between values after so many bytes, or in a string value of that length. */
#define JSON_PIECE_BYTES 65536u
/* Zeros that follow a piece in its buffer. */
#define JSON_PIECE_PADDING 32u

/* Begins as zeros, with `text` and `piece_bytes` set. The caller finishes `piece`. */
struct json_cutter {
    /* public */
    struct iovec text;
    size_t piece_bytes;
    struct json_buffer piece;
    size_t begin, end;     /* the part of the text that the piece has */
    unsigned placeholders; /* names and values that were added at its end */
    bool ends_in_string;
    /* private */
    size_t reopening_len;
    unsigned depth;
    bool is_object[JSON_DEPTH_MAX];
};

/* Replaces the piece by the next one. */
enum json_status json_cutter_next(struct json_cutter *cutter);
/* Converts an offset in the piece to one in the text. */
size_t json_cutter_offset(const struct json_cutter *cutter, size_t offset);

#endif
