#include "store/value/tree/map.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

/* A leaf of the map, called a page, is a small hash table with linear probing that doubles as it grows. At its largest
 * size it is split into small pages below an inner node, which is indexed by further bits of the hash: 6 bits in the
 * upper two levels, and 3 below them, where inner nodes would otherwise take as much memory as pages. */
#define PAGE_BYTES_MIN 64u
#define PAGE_BYTES_MAX MEMORY_SMALL_MAX
/* At this depth the hash has few bits left, so pages keep growing instead of splitting. That takes billions of
 * numbers. */
#define DEPTH_MAX 6u

static unsigned bits_at(unsigned depth)
{
    return depth < 2 ? 6 : 3;
}

/* How many bits of the hash are used up on the path to this depth. */
static unsigned bits_above(unsigned depth)
{
    return depth < 2 ? 6 * depth : 6 + 3 * depth;
}

struct page {
    struct node node; /* level 0 */
    uint32_t pad;
    uint64_t slots[]; /* each holds a hash in its upper half and the number below, or 0 if free */
};

/* A link to a page caches what a change must know, so that it need not read the head of the page: in `count` how many
 * slots the page has, and in the upper half how many are used. `mark` is LINK_OWN if the page is known to have this
 * owner alone. Links to inner nodes have `count` 0. */
#define LINK_OWN 1u
#define USED_ONE (UINT64_C(1) << 32)

static uint32_t link_slots(const struct child *link)
{
    return (uint32_t)link->count;
}

static uint32_t link_used(const struct child *link)
{
    return (uint32_t)(link->count >> 32);
}

static_assert(offsetof(struct page, slots) == 16, "what follows the head of a node");
static_assert(1u << 6 == NODE_CHILDREN_MAX, "inner nodes have room");

static uint32_t page_slots(const struct page *page)
{
    return (uint32_t)((NODE_LEAF_HEAD + page->node.bytes - offsetof(struct page, slots)) / sizeof(uint64_t));
}

static struct page *page_of(const struct node *node)
{
    return (struct page *)(uintptr_t)node;
}

static struct page *page_new(struct nodes *nodes, size_t bytes)
{
    struct page *page = page_of(node_leaf_new(nodes, bytes - NODE_LEAF_HEAD, 0));
    memset(&page->pad, 0, bytes - offsetof(struct page, pad));
    return page;
}

static size_t page_bytes(const struct page *page)
{
    return NODE_LEAF_HEAD + page->node.bytes;
}

static unsigned child_at(uint32_t hash, unsigned depth)
{
    return hash << bits_above(depth) >> (32 - bits_at(depth));
}

static struct child link_to(struct page *page, uint32_t used)
{
    return (struct child){.node = &page->node, .count = page_slots(page) + used * USED_ONE, .mark = LINK_OWN};
}

/* The slot at which probing for a hash starts, chosen by the bits that the path to the page has not used. */
static uint32_t page_home(uint32_t hash, unsigned depth, uint64_t n_slots)
{
    return (uint32_t)((uint32_t)(hash << bits_above(depth)) * n_slots >> 32);
}

static void page_put(struct page *page, uint32_t n, unsigned depth, uint64_t slot)
{
    uint32_t at = page_home((uint32_t)(slot >> 32), depth, n);
    while (page->slots[at] != 0) {
        at = at + 1 < n ? at + 1 : 0;
    }
    page->slots[at] = slot;
}

static bool is_full(uint64_t used, uint64_t n_slots)
{
    return 4 * used >= 3 * n_slots;
}

static uint32_t slots_in(size_t bytes)
{
    return (uint32_t)((bytes - offsetof(struct page, slots)) / sizeof(uint64_t));
}

/* Replaces the caller's page by one of another size with the same numbers. */
static void page_resize(struct nodes *nodes, struct child *link, unsigned depth, size_t bytes)
{
    struct page *page = page_of(link->node), *to = page_new(nodes, bytes);
    for (uint32_t i = 0; i < page_slots(page); i++) {
        if (page->slots[i] != 0) {
            page_put(to, page_slots(to), depth, page->slots[i]);
        }
    }
    node_drop(nodes, &page->node);
    *link = link_to(to, link_used(link));
}

/* An inner node takes the place of a full page. */
static struct child page_split(struct nodes *nodes, struct page *page, unsigned depth)
{
    const unsigned n_children = 1u << bits_at(depth);
    struct node *inner = node_inner_new(nodes, n_children, 1);
    uint32_t used[NODE_CHILDREN_MAX] = {0};
    const uint32_t n = page_slots(page);
    for (uint32_t i = 0; i < n; i++) {
        used[child_at((uint32_t)(page->slots[i] >> 32), depth)] += page->slots[i] != 0;
    }
    for (unsigned i = 0; i < n_children; i++) {
        size_t bytes = PAGE_BYTES_MIN;
        while (is_full(used[i], slots_in(bytes))) {
            bytes *= 2;
        }
        node_children(inner)[i] = link_to(page_new(nodes, bytes), used[i]);
    }
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t slot = page->slots[i];
        if (slot != 0) {
            const struct child *link = &node_children(inner)[child_at((uint32_t)(slot >> 32), depth)];
            page_put(page_of(link->node), link_slots(link), depth + 1, slot);
        }
    }
    node_drop(nodes, &page->node);
    return (struct child){.node = inner};
}

/* Copy-on-write: replaces a shared inner node by a private copy. The pages below then have two owners. */
static struct node *inner_own(struct nodes *nodes, struct node *shared)
{
    for (unsigned i = 0; i < shared->n; i++) {
        node_children(shared)[i].mark = 0;
    }
    return node_inner_unshare(nodes, shared);
}

static void page_own(struct nodes *nodes, struct child *link)
{
    if (link->node->owners > 1) {
        const struct page *page = page_of(link->node);
        struct page *copy = page_new(nodes, page_bytes(page));
        memcpy(copy->slots, page->slots, page_bytes(page) - offsetof(struct page, slots));
        node_drop(nodes, link->node);
        link->node = &copy->node;
    }
    link->mark = LINK_OWN;
}

/* Copies the shared nodes on the path to a page, so that only the caller owns them. Returns the link to the page. */
static struct child *unshare_path(struct nodes *nodes, struct map *map, uint32_t hash, unsigned *depth)
{
    struct child *link = &map->root;
    *depth = 0;
    while (link->count == 0) {
        assert(link->node->level > 0);
        if (link->node->owners > 1) {
            link->node = inner_own(nodes, link->node);
        }
        link = &node_children(link->node)[child_at(hash, (*depth)++)];
    }
    if (link->mark != LINK_OWN || link == &map->root) { /* sharing the root does not clear its mark */
        page_own(nodes, link);
    }
    return link;
}

void map_add(struct nodes *nodes, struct map *map, uint32_t hash, uint32_t number)
{
    unsigned depth;
    assert(number != 0);
    if (map->root.node == NULL) {
        map->root = link_to(page_new(nodes, PAGE_BYTES_MIN), 0);
    }
    struct child *link = unshare_path(nodes, map, hash, &depth);
    while (is_full(link_used(link), link_slots(link))) {
        const size_t bytes = page_bytes(page_of(link->node));
        if (bytes < PAGE_BYTES_MAX || depth == DEPTH_MAX) {
            page_resize(nodes, link, depth, 2 * bytes);
        } else {
            *link = page_split(nodes, page_of(link->node), depth);
            link = &node_children(link->node)[child_at(hash, depth++)];
        }
    }
    page_put(page_of(link->node), link_slots(link), depth, (uint64_t)hash << 32 | number);
    link->count += USED_ONE;
    map->count++;
}

/* Backward-shift deletion: moves later slots into the freed one, unless that would put them before their home slots. */
static void page_close(struct page *page, unsigned depth, uint32_t free)
{
    const uint32_t n = page_slots(page);
    for (uint32_t at = free + 1 < n ? free + 1 : 0; page->slots[at] != 0; at = at + 1 < n ? at + 1 : 0) {
        const uint32_t home = page_home((uint32_t)(page->slots[at] >> 32), depth, n);
        const uint32_t way = at >= home ? at - home : at + n - home, to_free = at >= free ? at - free : at + n - free;
        if (way >= to_free) {
            page->slots[free] = page->slots[at];
            free = at;
        }
    }
    page->slots[free] = 0;
}

bool map_remove(struct nodes *nodes, struct map *map, uint32_t hash, uint32_t number)
{
    const uint64_t slot = (uint64_t)hash << 32 | number;
    unsigned depth;
    if (map->root.node == NULL) {
        return false;
    }
    struct child *link = unshare_path(nodes, map, hash, &depth);
    struct page *page = page_of(link->node);
    const uint32_t n = page_slots(page);
    uint32_t at = page_home(hash, depth, n);
    while (page->slots[at] != slot) {
        if (page->slots[at] == 0) {
            return false;
        }
        at = at + 1 < n ? at + 1 : 0;
    }
    page_close(page, depth, at);
    link->count -= USED_ONE;
    if (page_bytes(page) > PAGE_BYTES_MIN && link_used(link) < n / 8) {
        page_resize(nodes, link, depth, page_bytes(page) / 2);
    }
    if (--map->count == 0) {
        node_drop(nodes, map->root.node);
        map->root = (struct child){0};
    }
    return true;
}

/* Returns the link to the page, and sets `*home` to the slot where the search begins. */
static const struct child *page_find(const struct map *map, uint32_t hash, uint32_t *home)
{
    const struct child *link = &map->root;
    unsigned depth = 0;
    while (link->count == 0) {
        link = &node_children(link->node)[child_at(hash, depth++)];
    }
    *home = page_home(hash, depth, link_slots(link));
    return link;
}

void map_search_begin(struct map_search *search, const struct map *map, uint32_t hash)
{
    *search = (struct map_search){.hash = hash};
    if (map->root.node != NULL) {
        const struct child *link = page_find(map, hash, &search->at);
        search->slots = page_of(link->node)->slots;
        search->n_slots = link_slots(link);
    }
}

uint32_t map_search_next(struct map_search *search)
{
    while (search->n_slots > 0 && search->slots[search->at] != 0) {
        const uint64_t slot = search->slots[search->at];
        search->at = search->at + 1 < search->n_slots ? search->at + 1 : 0;
        if (slot >> 32 == search->hash) {
            return (uint32_t)slot;
        }
    }
    return 0;
}

void map_prefetch_path(const struct map *map, uint32_t hash)
{
    const struct child *link = &map->root;
    unsigned depth = 0;
    while (depth < 2 && link->node != NULL && link->count == 0) {
        link = &node_children(link->node)[child_at(hash, depth++)];
    }
    if (depth == 2 && link->count == 0) { /* the upper two levels are small, and likely cached */
        __builtin_prefetch(link->node);
        __builtin_prefetch(&node_children(link->node)[child_at(hash, 2)]);
    }
}

void map_prefetch(const struct map *map, uint32_t hash)
{
    uint32_t home;
    if (map->root.node != NULL) {
        const struct child *link = page_find(map, hash, &home);
        __builtin_prefetch((const uint8_t *)link->node + offsetof(struct page, slots) + home * sizeof(uint64_t));
    }
}
