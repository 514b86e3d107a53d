/* Inside store/: strings as arrays of bits. Bit 0 is the highest of the first byte. */
#ifndef LOCKSTEP_STORE_COMMANDS_STRINGS_BITS_H
#define LOCKSTEP_STORE_COMMANDS_STRINGS_BITS_H

#include "store/commands/strings/string.h"

/* Parses the bit offset of a field of `width` bits. With `multiples`, "#3" stands for 3 * width. Returns false if the
 * argument is not a number, or exceeds the longest string. */
bool bits_offset_parse(struct iovec arg, unsigned width, bool multiples, uint64_t *offset);

/* Parses a field's type: "i" or "u" and a width, from i1 to i64 and u1 to u63. Returns false for any other text. */
bool bits_type_parse(struct iovec arg, bool *has_sign, unsigned *width);

#endif
