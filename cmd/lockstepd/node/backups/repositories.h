/* The backup repositories of a cluster, each with its newest restore point. Nodes exchange whole lists, and converge:
 * for each location (path or URL) the last change wins, and a full list keeps the locations that changed last. Pure.
 * Format: docs/internals/FORMATS.md, section Known repositories. */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_BACKUPS_REPOSITORIES_H
#define LOCKSTEP_LOCKSTEPD_NODE_BACKUPS_REPOSITORIES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPOSITORIES_REHEARSAL_FAILED 1u /* a value of rehearsal_deadline_ms */
#define REPOSITORIES_MAX 8u
#define REPOSITORIES_LOCATION_BYTES 4096u /* with the NUL */
#define REPOSITORIES_TEXT_BYTES (64u + REPOSITORIES_MAX * (120u + 2u * REPOSITORIES_LOCATION_BYTES))

struct known_repository {
    uint64_t version;               /* ms since 1970, or above all earlier versions */
    uint64_t point_ms;              /* the newest restore point, in ms since 1970, or 0 if there is none */
    uint64_t age_ms_max;            /* the age at which the next point is overdue, or 0 if it never is */
    uint64_t rehearsal_ms;          /* the point of its last good rehearsal; 0: none */
    uint64_t rehearsal_deadline_ms; /* when the next rehearsal is due, since 1970; 0: none is expected */
    bool is_forgotten;              /* a tombstone, for nodes that are down */
    char place[REPOSITORIES_LOCATION_BYTES];
};

struct repositories {
    uint64_t history; /* the first group's history id; 0: it has none */
    unsigned n;
    struct known_repository at[REPOSITORIES_MAX]; /* the last change first */
};

/* Records a change, under a new version. */
void repositories_set(struct repositories *list, const struct known_repository *change, uint64_t now_ms);
/* Merge `other` into `list`. Returns true if `list` has changed. A list with another history id is ignored. */
bool repositories_merge(struct repositories *list, const struct repositories *other);
/* Returns the repository at this location, or NULL if it is unknown or was forgotten. */
const struct known_repository *repositories_find(const struct repositories *list, const char *place);
/* Returns the repository with the newest restore point, or NULL if no repository is known. */
const struct known_repository *repositories_newest(const struct repositories *list);
/* Returns the lowest age limit of all repositories, or 0 for none. So a rare backup can't hide a dead service. */
uint64_t repositories_age_ms_max(const struct repositories *list);

/* Returns the newest good rehearsal of all repositories, or 0 if there is none. */
uint64_t repositories_rehearsal_ms(const struct repositories *list);
/* Returns the earliest deadline of a rehearsal, or 0 if no repository has one. */
uint64_t repositories_rehearsal_deadline_ms(const struct repositories *list);

/* The lowest version of the text that holds the whole list: 2 with rehearsals, else 1, which release 0.5.0 reads. */
unsigned repositories_version(const struct repositories *list);
/* Writes the list as text, and returns the length without the NUL. */
size_t repositories_format(const struct repositories *list, unsigned version, char text[REPOSITORIES_TEXT_BYTES]);
/* Parses a list. If the text is malformed, returns false and leaves the list empty. */
bool repositories_parse(struct repositories *list, const char *text);

#endif
