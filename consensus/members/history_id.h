/* A group's history id. A uuid is made from the configuration, so two groups that were bootstrapped from the same files
 * share it. The history id tells them apart: the first leader draws it, and every configuration entry repeats it. A
 * restore or a recovery begins a new history, which names its parent. Pure. */
#ifndef LOCKSTEP_CONSENSUS_MEMBERS_HISTORY_ID_H
#define LOCKSTEP_CONSENSUS_MEMBERS_HISTORY_ID_H

#include <stdbool.h>
#include <stdint.h>

#define HISTORY_TEXT_BYTES 17u

struct history_id {
    /* The upper half is the Unix time at which the id was drawn, and the lower half is random. 0 means unknown. */
    uint64_t id;
    uint64_t parent; /* the parent's id, or 0 if there is no parent or its id was unknown */
    uint64_t index;  /* with a parent, the last entry that both have; otherwise the entry that has drawn the id */
    /* A hash of the first members' addresses, or 0 if the group began with data, or before LEVEL_HISTORY. */
    uint32_t founders;
    bool is_implicit; /* empty nodes bootstrapped it without `lockstep init` */
};

enum history_relation {
    HISTORY_SAME,
    HISTORY_DESCENDANT, /* the history continues the other one from `index` on */
    HISTORY_DIFFERENT,
    HISTORY_UNKNOWN /* one history has no id, which never permits deleting data, or silently reporting success */
};

/* How `history` is related to the one with the id `earlier`. Only its parent counts as an ancestor. */
enum history_relation history_id_compare(const struct history_id *history, uint64_t earlier);
/* True if both ids are known, and differ. */
bool history_ids_differ(uint64_t a, uint64_t b);
/* When an id was drawn, in seconds since 1970, by the clock of that leader. */
uint64_t history_id_created_s(uint64_t id);
/* The history of a new group that begins with the data of `from` after entry `index`. Its first leader draws the id. */
struct history_id history_id_fork(const struct history_id *from, uint64_t index);

/* Formats an id as 16 hexadecimal digits, or as "" if it is 0. */
void history_id_format(uint64_t id, char text[HISTORY_TEXT_BYTES]);
/* Returns the id in `text`, or 0 if `text` is NULL or not such an id. */
uint64_t history_id_parse(const char *text);

#endif
