#include "cmd/lockstepd/join/tokens.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/lockstepd/node/join/records.h"

/* One of TOKENS_MAX records, which are reused as none can be deleted. Its text is "EXPIRY-MS KEY". */
struct token {
    char name[RECORD_BYTES], text[RECORD_BYTES];
    const char *key; /* NULL if this record is free */
};

static void read_token(struct group *first, unsigned place, struct token *token)
{
    char *end;

    (void)snprintf(token->name, sizeof token->name, "join-token-%u", place);
    (void)records_read(first, token->name, token->text);
    const uint64_t expiry_ms = strtoull(token->text, &end, 10);
    token->key = *end == ' ' && expiry_ms > replica_time_left_from(group_replica(first)) ? end + 1 : NULL;
}

/* True if a token with this key exists. A NULL `key` matches any token. */
static bool find(struct group *first, const char *key)
{
    struct token token;

    for (unsigned place = 0; place < TOKENS_MAX; place++) {
        read_token(first, place, &token);
        if (token.key != NULL && (key == NULL || strcmp(token.key, key) == 0)) {
            return true;
        }
    }
    return false;
}

bool tokens_has(struct group *first, const char *key)
{
    return find(first, key);
}

bool tokens_are_revoked(struct group *first)
{
    return !find(first, NULL);
}

/* The search for a free record starts at a position derived from the key, so concurrent adds rarely collide. */
bool tokens_add(struct group *first, const char *key, uint64_t seconds)
{
    const unsigned start = (unsigned)strtoul((char[]){key[0], key[1], '\0'}, NULL, 16);
    struct token token;

    for (unsigned i = 0; i < TOKENS_MAX; i++) {
        read_token(first, (start + i) % TOKENS_MAX, &token);
        if (token.key == NULL) {
            (void)snprintf(token.text, sizeof token.text, "%" PRIu64 " %s",
                           replica_time_left_from(group_replica(first)) + seconds * 1000, key);
            records_write(first, token.name, token.text);
            return true;
        }
    }
    return false;
}

void tokens_revoke(struct group *first)
{
    struct token token;

    for (unsigned place = 0; place < TOKENS_MAX; place++) {
        read_token(first, place, &token);
        records_write(first, token.name, "");
    }
}
