#include "cmd/lockstep/files/restore/data_end.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "consensus/members/feature_level.h"

bool data_ends_take(void *ctx, char *text)
{
    struct data_ends *ends = ctx;
    char *rest = NULL, *slash = strchr(text, '/');

    ends->n = 0;
    ends->version[0] = '\0';
    ends->suspends = false;
    if (slash != NULL) {
        char *mark = strstr(text, DATA_ENDS_SUSPENDED "/");
        ends->suspends = mark != NULL && mark < slash;
        *(ends->suspends ? mark : slash) = '\0';
        (void)snprintf(ends->version, sizeof ends->version, "%s", text);
        text = slash + 1;
    }
    for (char *one = strtok_r(text, ",", &rest); one != NULL; one = strtok_r(NULL, ",", &rest)) {
        struct point_end end;
        int used = 0;
        if (ends->n == NEW_CLUSTER_GROUPS_MAX ||
            sscanf(one, "%" SCNu64 ":%" SCNu64 ":%" SCNx64 "%n", &end.index, &end.term, &end.digest, &used) != 3 ||
            one[used] != '\0') {
            ends->n = 0;
            break;
        }
        ends->at[ends->n++] = end;
    }
    if (ends->n == 0) {
        fprintf(stderr,
                "lockstep: --data wants VERSION/INDEX:TERM:DIGEST, as the command for the first node printed it\n");
    }
    return ends->n > 0;
}

/* Formats this build's version and feature level. Development builds share a version, but those that produce different
 * data have different levels. */
static void own_version(char text[DATA_ENDS_VERSION_MAX])
{
    (void)snprintf(text, DATA_ENDS_VERSION_MAX, "%s-level%" PRIu32, LOCKSTEP_VERSION, feature_level_max);
}

bool data_ends_same_version(const struct data_ends *wanted, char error[POINT_ERROR_MAX])
{
    const bool tells = wanted->version[0] != '\0';
    char own[DATA_ENDS_VERSION_MAX];

    own_version(own);
    if (wanted->n == 0 || strcmp(wanted->version, own) == 0) {
        return true;
    }
    (void)snprintf(error, POINT_ERROR_MAX,
                   "the first node was made with %s%s, and this host has Lockstep %s. All nodes of a new cluster "
                   "must be made with the same version. Install the same on all hosts, and begin again with the first "
                   "node. Nothing was written here",
                   tells ? "Lockstep " : "an older version of Lockstep", wanted->version, own);
    return false;
}

struct point_end data_end_of(const struct dataset *dataset)
{
    return (struct point_end){
        .index = dataset->meta.index, .term = dataset->meta.term, .digest = store_digest(dataset->store)};
}

void data_ends_format(const struct data_ends *ends, char text[DATA_ENDS_TEXT_MAX])
{
    char version[DATA_ENDS_VERSION_MAX];

    own_version(version);
    int len = snprintf(text, DATA_ENDS_TEXT_MAX, "%s%s/", version, ends->suspends ? DATA_ENDS_SUSPENDED : "");

    for (unsigned i = 0; i < ends->n; i++) {
        const struct point_end *end = &ends->at[i];
        len += snprintf(text + len, DATA_ENDS_TEXT_MAX - (size_t)len, "%s%" PRIu64 ":%" PRIu64 ":%016" PRIx64,
                        i > 0 ? "," : "", end->index, end->term, end->digest);
    }
}

bool data_ends_check(const struct data_ends *wanted, const struct data_ends *loaded, const char *source, bool recover,
                     char error[POINT_ERROR_MAX])
{
    char found[DATA_ENDS_TEXT_MAX];
    bool same = wanted->n == loaded->n;

    for (unsigned i = 0; same && i < wanted->n; i++) {
        const struct point_end *a = &wanted->at[i], *b = &loaded->at[i];
        same = a->index == b->index && a->term == b->term && a->digest == b->digest;
    }
    if (wanted->n == 0 || same) {
        return true;
    }
    data_ends_format(loaded, found);
    (void)snprintf(
        error, POINT_ERROR_MAX, "%.300s has other data than the first node: it ends with %.400s. %s", source, found,
        recover ? "Copy the old data directory that the first node was made from to this host, and use the copy"
                : "Use the same backup or archive as for the first node");
    return false;
}
