/* Inside store/: the keys, their values, deadlines and revisions. Owns their memory. Knows nothing of commands, nor of
 * entries of the log. Commands (store/commands/) read and change keys only through this header.
 *
 * Functions without a database in their arguments use the selected one (databases/database.h). Times are cluster time,
 * in milliseconds since 1970. */
#ifndef LOCKSTEP_STORE_KEYSPACE_KEYSPACE_H
#define LOCKSTEP_STORE_KEYSPACE_KEYSPACE_H

#include "store/store.h"

#define KEYSPACE_NO_DEADLINE UINT64_MAX

/* What store_memory counts for a key beside its name and value, and for a deadline: near what they really cost, but the
 * same on all replicas. */
#define KEYSPACE_KEY_BYTES 24u
#define KEYSPACE_DEADLINE_BYTES 28u
/* The most that store_memory counts for an element of a collection, besides its bytes. */
#define KEYSPACE_ELEMENT_BYTES_MAX 5u

/* The numbers are in snapshots and digests. Snapshots use the bits 8 and 16 for flags, 7 is KEY_LOCK, and 64 to
 * 66 are encoded strings (key.h). */
enum keyspace_type {
    KEYSPACE_STRING = 0,
    KEYSPACE_LIST,
    KEYSPACE_SET,
    KEYSPACE_ZSET,
    KEYSPACE_HASH,
    KEYSPACE_STREAM,
    KEYSPACE_LEDGER,
    KEYSPACE_JSON = 32,
    KEYSPACE_BLOOM
};

struct key; /* one key, borrowed until the next mutation */

/* Returns the key, or NULL if it does not exist or its deadline has passed. */
struct key *keyspace_find(const struct store *store, struct iovec name);
/* True for a hash whose fields are all overdue. A write never finds such a hash (store/overdue.h); a read can't remove
 * it, and must treat it as absent. Always false in entries below LEVEL_OVERDUE. */
bool keyspace_is_emptied(const struct store *store, const struct key *key);
/* As keyspace_find, but also NULL for a hash whose fields are all overdue. */
struct key *keyspace_peek(const struct store *store, struct iovec name);
/* As keyspace_peek, for a command that reads the value: counts a hit or a miss, and notes the use for eviction. */
struct key *keyspace_find_read(struct store *store, struct iovec name);
/* As keyspace_find, in any database. */
const struct key *keyspace_find_in(const struct store *store, unsigned database, struct iovec name);
/* As keyspace_find_in, but also finds a key that has expired and is not reclaimed yet. */
const struct key *keyspace_find_any_in(const struct store *store, unsigned database, struct iovec name);
/* A loan lets a command read any number of keys, whose values might not fit into memory together. */
struct keyspace_loan {
    bool is_open; /* the key is valid only until keyspace_return, and not until the command ends */
    const void *mark;
};
/* As keyspace_find_header, for a key that the command may borrow. An overlay also finds the keys beneath it. */
const struct key *keyspace_find_source(const struct store *store, struct iovec name);
/* As keyspace_find_source, with the value. Return a loan before it is used again, and several in reverse order. */
const struct key *keyspace_borrow(const struct store *store, struct iovec name, struct keyspace_loan *loan);
/* Begins a loan of all cold values that lookups load from now on. A loop over many keys does so for each of them. */
struct keyspace_loan keyspace_loan_begin(const struct store *store);
void keyspace_return(const struct store *store, struct keyspace_loan *loan);
/* As keyspace_find_in, for a caller that needs no value: never waits for a cold one (store/tier/lookup.h). key_value
 * must not be called, unless the type is one that is never cold, such as a stream or a ledger. */
const struct key *keyspace_find_header(const struct store *store, unsigned database, struct iovec name);
/* Records a use of the key, for eviction. keyspace_find_read and mutations do this by themselves. */
void keyspace_note_use(struct store *store, const struct key *key);
/* Gets the key's access frequency, on Redis's scale from 0 to 255. Returns false if the policy does not count it. */
bool keyspace_frequency(const struct store *store, const struct key *key, unsigned *frequency);

/* True if this store has the cluster's whole keyspace; false if other groups own keys (prefixes.h, slots.h). */
bool keyspace_is_whole(const struct store *store);
/* Returns the number of the selected database. */
unsigned keyspace_selected(const struct store *store);
/* Returns how many databases clients can use: the setting `databases`, from 1 to STORE_DATABASES. */
unsigned keyspace_databases(const struct store *store);
/* Returns the number of keys in the selected database, including expired keys that are not removed yet. */
uint64_t keyspace_size(const struct store *store);
/* As keyspace_size, without expired keys and emptied hashes. Takes time in proportion to those, and may pause. */
uint64_t keyspace_size_live(struct store *store);
/* Counts the ledgers that hold money in this database, or in all for STORE_DATABASES. No command may remove them. */
uint64_t keyspace_protected(const struct store *store, unsigned database);
/* True if a ledger holds money, not counting overdue holds. Takes time for each overdue key, and may pause. */
bool keyspace_is_protected(struct store *store, unsigned database);

enum keyspace_type key_type(const struct key *key);
const char *keyspace_type_name(enum keyspace_type type); /* the name that clients know, such as "string" */
struct iovec key_name(const struct key *key);
struct iovec key_value(const struct key *key);   /* as stored (see plain.h); borrowed until the next mutation */
struct iovec key_string(const struct key *key);  /* key_value without the flags of a string; it may be compressed */
uint32_t key_flags(const struct key *key);       /* a Memcached client's flags of a string; 0 for all other keys */
uint64_t key_value_bytes(const struct key *key); /* the uncompressed size in store_memory, for any type */
size_t key_stored_bytes(const struct key *key);  /* the length of key_value, also if the value is cold */
/* True if the store is paused in the middle of a change of this large collection, whose value then seems empty. */
bool keyspace_is_changing(const struct store *store, const struct key *key);
uint64_t key_deadline_ms(const struct key *key); /* absolute, or KEYSPACE_NO_DEADLINE if none */
uint64_t key_revision(const struct key *key);
/* True if a speculation (store/script.h) has changed the key, so that its revision is only provisional. */
bool keyspace_is_speculative(const struct store *store, const struct key *key);

/* Mutations. Each call is one mutation: see mutation.h. `event` is what observers receive. Aborts when memory is
 * exhausted: a replica that skips an operation has diverged. */

struct flagged_string {
    struct iovec value;
    uint32_t flags;
};

/* Creates or replaces a key with a string. The deadline may be KEYSPACE_NO_DEADLINE. `value` may be a substring of the
 * key's own old value. If it is an argument that the running entry holds compressed, the key gets that form. */
void keyspace_set_string(struct store *store, struct iovec name, struct iovec value, uint64_t deadline_ms,
                         enum store_event event);
/* As keyspace_set_string, with flags. The flags stay until a mutation changes the value, and copies get them too. */
void keyspace_set_flagged(struct store *store, struct iovec name, struct flagged_string string, uint64_t deadline_ms,
                          enum store_event event);
/* Create a string of `offset` zeros and `piece`; the key must not exist. */
void keyspace_create_range(struct store *store, struct iovec name, size_t offset, struct iovec piece,
                           enum store_event event);
/* Overwrite a string from `offset` on, zero-padding a gap; keeps the deadline. `piece` must not point into the
 * keyspace. */
void keyspace_set_range(struct store *store, struct key *key, size_t offset, struct iovec piece,
                        enum store_event event);
void keyspace_set_deadline(struct store *store, struct key *key, uint64_t deadline_ms); /* NO_DEADLINE: persist */
/* As keyspace_set_deadline, but the key keeps its revision, so WATCH and IFREV don't notice. */
void keyspace_touch(struct store *store, struct key *key, uint64_t deadline_ms);
void keyspace_delete(struct store *store, struct key *key, enum store_event event);
/* Delete a key to free memory, and count the eviction in store_stats. */
void keyspace_evict(struct store *store, struct key *key);
/* Moves type, value and deadline to the key `to`, which must not be the source. An existing key is replaced. */
void keyspace_rename(struct store *store, struct key *key, struct iovec to);
/* Copy into a database under a name, which must not be the key itself; an existing key is replaced. */
void keyspace_copy(struct store *store, const struct key *key, unsigned database, struct iovec to);
/* As keyspace_copy, from any database into the selected one, and with a new deadline. */
void keyspace_put_copy(struct store *store, const struct key *key, struct iovec to, uint64_t deadline_ms,
                       enum store_event event);
/* Move to another database, where there is no live key of that name: two mutations, so that the revision of the key is
 * not the one of its removal (watch/watch.c). */
void keyspace_move(struct store *store, struct key *key, unsigned database);
/* Exchange the keys of two databases. Costs the same for any number of keys. One mutation, or none if both are empty or
 * the same. */
void keyspace_swap(struct store *store, unsigned a, unsigned b);
/* Copy a key of another store, under its own name, which must not exist here, with its revision. The two stores share a
 * large collection: the copy must be removed before the other store changes, by keyspace_delete and nodes_free_dead. If
 * `is_blank`, the key is a string, and the caller copies its bytes before they are read. */
void keyspace_import(struct store *store, const struct key *key, bool is_blank);
/* An imported large collection shares its tree with the other store. This gives it one in its own store's memory. */
void keyspace_own_tree(struct store *store, struct iovec name, struct store *from);
/* Remove all keys of the selected database, as one mutation. Takes time in proportion to its keys if other databases
 * have keys, too. Idempotency records stay. */
void keyspace_flush(struct store *store);
/* Remove the keys of all databases: one mutation. Idempotency records stay, and cost time in proportion. */
void keyspace_flush_all(struct store *store);
/* As keyspace_flush_all, but removes idempotency records too. Later calls free the memory incrementally. */
void keyspace_clear(struct store *store);

/* Returns a new fencing token, higher than all that the cluster has issued before (store/keyspace/locks/tokens.h). */
uint64_t keyspace_new_token(struct store *store);
/* Set an absent key to a token. Such a key is a lock, which is never evicted, until it gets another value. */
void keyspace_set_lock(struct store *store, struct iovec name, struct iovec token, uint64_t deadline_ms);
bool keyspace_is_lock(const struct key *key);
/* Find the client that is loading this key's value after GETFILL; the key may be absent. `*token` is that client's, and
 * `*until_ms` the end of its lease, which may have passed. Returns false if no client is loading it. */
bool keyspace_filler(const struct store *store, struct iovec name, uint64_t *token, uint64_t *until_ms);
/* Grants the key's fill lease to a new client, as one mutation, and returns its token. The key's next change ends the
 * fill. */
uint64_t keyspace_fill(struct store *store, struct iovec name, uint64_t until_ms);
/* Delete the key `name` for a client. If `key` is NULL, the key is absent and only its fill ends, so that the filling
 * client can't store a stale value. One mutation, or none if there is neither a key nor a fill. */
void keyspace_remove(struct store *store, struct iovec name, struct key *key);
/* As keyspace_remove, for a command whose result to store is empty. Below LEVEL_REFUSALS, the fill of an absent
 * key continues. Returns false if no key was removed. */
bool keyspace_store_nothing(struct store *store, struct iovec name);
/* True if a GETFILL lease may be open. Then a flush changes state even if there are no keys. */
bool keyspace_has_fills(const struct store *store);
/* Ends the fills of all databases. If keyspace_has_fills, this is one mutation, whose change has no name. */
void keyspace_end_fills(struct store *store);

/* A command calls this before it allocates memory that its arguments don't bound. By then it will have made a value of
 * at least `bytes`, and hold `working_bytes` beside it. The result is always true outside a speculation. If it is
 * false, the request is refused, and the command must end without that memory, with any reply. It may pause. */
bool keyspace_admits(struct store *store, uint64_t bytes, uint64_t working_bytes);

/* Commands call this in every loop that may be long, and report how much they have done: KEYSPACE_WORK_KEY for a key,
 * or the number of bytes. The owner of the store may pause there (store_pause in store/store.h). Returns true to
 * continue. Only a read can get false: it must then end at once, and its reply is dropped. */
bool keyspace_should_continue(struct store *store, uint64_t work);
#define KEYSPACE_WORK_KEY 512u    /* finding a key, or an element of a collection */
#define KEYSPACE_WORK_ELEMENT 64u /* advancing to the next element */

/* Visits at least one bucket from `cursor` on, for SCAN and KEYS, and returns the next cursor. A scan begins and ends
 * with cursor 0. Every key that is present throughout is visited at least once, however the table grows meanwhile.
 * `each` must not mutate the keyspace. */
uint64_t keyspace_scan(const struct store *store, uint64_t cursor, void (*each)(void *ctx, const struct key *key),
                       void *ctx);
/* Returns a random live key, or NULL if there is none. `random` is any 64-bit number. */
struct key *keyspace_random(struct store *store, uint64_t random);
/* Returns the time that replies count down to: the store's, or a later one set by store_set_read_time. */
uint64_t keyspace_read_time_ms(const struct store *store);
/* Returns the current time for TTL and its relatives: the time from which keyspace_deadline_after counts. */
uint64_t keyspace_ttl_time_ms(const struct store *store);
/* Returns the end of a lifetime of `ms` that begins now; both numbers are below 2^63. In a batch across shards, now is
 * the coordinator's time, so one TTL gives all shards one deadline. A lifetime above 0 still outlasts the batch. */
uint64_t keyspace_deadline_after(const struct store *store, uint64_t ms);
/* Returns 64 random bits, for reads only. In a command wrapped in IDMP they are the same on all replicas. */
uint64_t keyspace_read_random(struct store *store);
/* Returns 64 random bits for eviction. The leader chooses victims while an entry is paused, so the bits must not come
 * from keyspace_read_random. */
uint64_t keyspace_victim_random(struct store *store);

/* Move cluster time forward (never back) and remove at most `budget` keys that are due, in the order of (deadline, key
 * bytes), one mutation each. A key of which only fields are due loses up to `step_fields` (store/budgets.h) in a
 * mutation, and is visited again if there are more. So does a ledger, of which each leg that ends counts as a key. */
void keyspace_advance(struct store *store, uint64_t time_ms, unsigned budget);
/* As keyspace_advance, but stops at the revision `last`. */
void keyspace_advance_until(struct store *store, uint64_t time_ms, unsigned budget, uint64_t last);

#endif
