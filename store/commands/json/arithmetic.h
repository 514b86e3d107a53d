/* Inside store/commands/json/: arithmetic on JSON numbers, with the same results on every processor and C library.
 * Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_JSON_ARITHMETIC_H
#define LOCKSTEP_STORE_COMMANDS_JSON_ARITHMETIC_H

#include "store/value/json/text.h"

enum json_operator { JSON_ADD, JSON_MULTIPLY, JSON_POWER };

/* Replaces `number` by the result, for json_number_write. Two integers give an integer, unless an exponent is negative.
 * Returns NULL, or an error reply. */
const char *json_compute(struct json_number *number, enum json_operator op, struct json_number operand);

#endif
