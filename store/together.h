/* Prefixes whose keys share a slot: each acts as the hash tag of its untagged keys. The list is part of the table of
 * slots (store/slots.h), and is fixed when a store gets that table. So no key ever changes its slot.
 *
 * As text, the prefixes are sorted and separated by commas. */
#ifndef LOCKSTEP_STORE_TOGETHER_H
#define LOCKSTEP_STORE_TOGETHER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#define TOGETHER_NEEDS_LEVEL "ERR --together needs feature level 9: upgrade all nodes, then run lockstep upgrade"
#define TOGETHER_MAX 16u
#define TOGETHER_PREFIX_MAX 63u
#define TOGETHER_TEXT_BYTES ((size_t)TOGETHER_MAX * (TOGETHER_PREFIX_MAX + 1)) /* includes the NUL */

struct store;

struct together_prefix {
    uint16_t slot;
    uint8_t len;
    char text[TOGETHER_PREFIX_MAX + 1];
};

/* A zeroed list is empty. No prefix begins with another. */
struct together {
    unsigned n;
    struct together_prefix prefixes[TOGETHER_MAX];
};

/* Adds a prefix, unless the list has it already. Returns NULL, or why the prefix is refused and what to do. */
const char *together_add(struct together *list, struct iovec prefix);
/* Adds the prefixes of a comma-separated text. Returns as together_add does. */
const char *together_parse(struct together *list, struct iovec text);
/* Formats the list as text, and returns its length. */
size_t together_format(const struct together *list, char text[TOGETHER_TEXT_BYTES]);
bool together_equal(const struct together *a, const struct together *b);
/* Returns a digest of the list, or 0 if it is empty. */
uint64_t together_digest(const struct together *list);

/* Returns the prefix that decides the key's slot, or NULL if none does. */
const struct together_prefix *together_find(const struct together *list, struct iovec key);
unsigned together_slot(const struct together *list, struct iovec key);

/* Returns the store's list, which is empty if it has no slot table. Borrowed until the next entry is applied. */
const struct together *store_together(const struct store *store);

#endif
