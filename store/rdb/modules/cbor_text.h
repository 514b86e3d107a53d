/* Inside store/rdb/: converts CBOR (RFC 8949), as Redis 8.8 writes documents, to JSON text. That CBOR has definite
 * lengths, and no tags but those of little-endian typed arrays (RFC 8746). */
#ifndef LOCKSTEP_STORE_RDB_MODULES_CBOR_TEXT_H
#define LOCKSTEP_STORE_RDB_MODULES_CBOR_TEXT_H

#include "store/rdb.h"
#include "store/value/json/buffer.h"

/* Appends the text. Its parser must still check that names are strings, and strings UTF-8. Reports its work to
 * `reader`. Returns false for other input, if the text would exceed `len_max`, or if the buffer has failed. */
bool cbor_text_convert(const struct rdb_reader *reader, struct iovec cbor, size_t len_max, struct json_buffer *to);

#endif
