/* The list of shards, and its text, which settings and frames hold (docs/internals/FORMATS.md, section Shards). Pure.
 */
#ifndef LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARD_LIST_H
#define LOCKSTEP_LOCKSTEPD_NODE_SHARDS_SHARD_LIST_H

#include "cmd/lockstepd/node/shards/shards.h"

/* The sizes of the texts, with their NUL. */
#define SHARD_ROW_BYTES (96u + REPLICA_SERVERS_MAX * 185u)
#define SHARD_LIST_BYTES (SHARD_HEAD_BYTES + STORE_SHARDS_MAX * SHARD_ROW_BYTES)
#define SHARD_SETTING_NAME_BYTES 16u

struct shard_row {
    uint64_t since; /* distinguishes this shard from earlier ones with its number or uuid. 0: the row is empty */
    struct shard shard;
};

struct shard_list {
    uint64_t version;         /* rises with every change. 0: there has never been a list */
    uint8_t first[16];        /* the first shard's uuid, also while all rows are empty */
    struct together together; /* changes only when shards are turned on or off */
    struct shard_row rows[STORE_SHARDS_MAX];
};

/* True if the shard can be represented in the text of a row. */
bool shard_is_valid(const struct shard *shard);
/* Returns the number of the shard with this uuid, or STORE_SHARDS_MAX if there is none. */
unsigned shard_list_find(const struct shard_list *list, const uint8_t uuid[16]);

/* These write a text and return its length. The text of an empty row is "". */
size_t shard_row_format(const struct shard_row *row, char text[SHARD_ROW_BYTES]);
size_t shard_list_format_head(const struct shard_list *list, char text[SHARD_HEAD_BYTES]);
size_t shard_list_format(const struct shard_list *list, char text[SHARD_LIST_BYTES]);
/* These parse a text, and return false if it is malformed. The shard's number is not part of a row's text. */
bool shard_row_parse(struct shard_row *row, struct iovec text);
bool shard_list_parse(struct shard_list *list, struct iovec text);

void shard_setting_name(unsigned number, char name[SHARD_SETTING_NAME_BYTES]);
/* Returns the version of the list in the store's settings, or 0 if there is no list. */
uint64_t shard_list_stored_version(const struct store *store);
/* Reads the list from the store's settings. Returns false if it is missing or malformed. */
bool shard_list_load(struct shard_list *list, const struct store *store);

#endif
