/* Inside store/search/: the types in which clients give the components of a vector. An index keeps and compares all as
 * FLOAT32, which holds those of 16 bits exactly. Pure. */
#ifndef LOCKSTEP_STORE_SEARCH_COMPONENTS_H
#define LOCKSTEP_STORE_SEARCH_COMPONENTS_H

#include <stdbool.h>
#include <sys/uio.h>

enum component_type { COMPONENT_FLOAT32, COMPONENT_FLOAT64, COMPONENT_FLOAT16, COMPONENT_BFLOAT16 };
extern const char *const component_type_names[]; /* ends with NULL */

/* Converts `n` little-endian components. Returns false if `blob` has the wrong size. */
bool components_read(enum component_type type, struct iovec blob, float *to, unsigned n);
/* Rounds numbers that came as text to the type's precision, so that they equal the same vector given as a blob. */
void components_round(enum component_type type, float *vector, unsigned n);

#endif
