/* Inside cmd/lockstep/redis/: the state that imports from files and from running servers share. */
#ifndef LOCKSTEP_LOCKSTEP_REDIS_IMPORT_H
#define LOCKSTEP_LOCKSTEP_REDIS_IMPORT_H

#include "cmd/lockstep/redis/digest.h"
#include "cmd/lockstep/redis/names.h"
#include "cmd/lockstep/redis/target/put.h"

/* Keys of the file that were not sent to the cluster. */
struct import_passed {
    uint64_t strange, expired;
};

/* A key whose command is not answered yet. */
struct import_key {
    char *name;
    size_t len;
    unsigned database;
    uint64_t deadline_ms; /* 0: none */
    uint64_t at;          /* the file offset after this key */
    struct import_passed passed;
    struct value_digest digest;
    bool is_function, differs, is_refused;
};
/* Must exceed the number of commands that target.h sends before it waits for replies. */
#define IMPORT_KEYS_MAX 4096u

struct topology_query;

struct import {
    /* Options */
    bool replaces, checks, restarts, follows, json, quiet, wants_part, copies_users, avoids_psync;
    /* Statistics */
    uint64_t keys, keys_before;         /* before: copied by an earlier attempt */
    uint64_t functions, bytes, refused; /* refused: by the cluster */
    struct import_passed passed;
    uint64_t users, users_left_out;
    bool has_noted_indexes;
    bool is_of_users; /* FILE has no keys */
    uint64_t equal, different;
    uint64_t others;        /* keys of the cluster that the source does not have */
    uint64_t digest;        /* the sum over all equal keys */
    const char *incomplete; /* why the cluster may lack data although no key differs; NULL: no reason */
    unsigned reported;      /* problems that were printed one by one */
    uint64_t begun_ms, ended_ms;
    /* Keys in flight, by their tag */
    struct target target;
    struct put put;
    struct import_key pending[IMPORT_KEYS_MAX];
    uint64_t next_tag, answered_tag;
    struct names *again;       /* keys that differ go there; NULL: they are reported */
    int64_t deadline_slack_ms; /* deadlines may differ by so much */
    uint64_t at;               /* the file is imported up to this offset */
    unsigned database;
    struct import_passed passed_at; /* the value of `passed` at that offset */
    char cluster[33];               /* uuid; "": not known */
};

/* Remembers a key until it is answered, and gives its tag. 0: not enough memory. */
uint64_t import_remember(struct import *import, const struct rdb_item *key, uint64_t at);
struct import_key *import_pending(struct import *import, uint64_t tag);
void import_forget(struct import *import, uint64_t tag);

/* True: Lockstep can't have this key; that has been printed and counted. */
bool import_leaves_out(struct import *import, const struct rdb_item *key);
/* Prints a problem with a key, unless there were many. */
__attribute__((format(printf, 4, 5))) void import_report(struct import *import, unsigned database, struct iovec name,
                                                         const char *format, ...);
__attribute__((format(printf, 1, 2))) void import_fail(const char *format, ...);

/* Sets target.error. Returns false. */
bool import_no_memory(struct import *import);
/* Records why the source has only some of the data. NULL: no such reason is known. */
void import_is_part(struct import *import, const char *why);

/* If a file has indexes, warns once that they are not copied, and makes the import incomplete. */
void import_note_indexes(struct import *import, bool has_indexes);

/* The replies that follow are those to writes. All earlier commands are answered. */
void import_copy_begin(struct import *import);

/* functions.c. Sets of libraries hold their code, in database 0. Unless said otherwise, false: target.error says why.
 */
/* Adds the libraries in a reply of FUNCTION DUMP. False: it is malformed, or memory is exhausted. */
bool import_functions_parse(struct iovec payload, struct names *libraries);
bool import_function_put(struct import *import, struct iovec code, unsigned database, uint64_t at);
/* Deletes and loads libraries in the cluster, which has those of `before`, so that it has those of `now`. */
bool import_functions_update(struct import *import, const struct names *before, const struct names *now);
/* Reports the libraries that the cluster lacks. */
bool import_functions_check(struct import *import, const struct names *libraries);

/* users.c. Each user is a line as in ACL LIST, in database 0. False: a message was printed. */
/* Changes nothing. False also if the cluster would refuse a rule, or has such a user without --replace. */
bool import_users_check(struct import *import, const struct names *users);
bool import_users_put(struct import *import, const struct names *users);

/* aof.c: replays an append-only file, its folder or its manifest. Gives the descriptor of an RDB file with the result.
 * -1: a message was printed. */
int import_aof_replay(struct import *import, const char *path);

/* Each gives an exit code. */
int import_file(struct import *import, const char *path);
int import_live(struct import *import, const struct topology_query *from);
int import_check_file(struct import *import, struct rdb_file *file);

/* check_large.c: true if the value is too large for DUMP. */
bool import_is_large(const struct rdb_item *item, unsigned version);
/* The digest of the cluster's value, which should have so many elements. Of a stream it covers the entries alone.
 * False: target.error says why. */
bool import_digest_large(struct import *import, const struct rdb_item *item, uint64_t elements,
                         struct value_digest *digest);

/* Compare keys: begin, any number of keys, and target_finish. False: target.error says why. */
void import_check_begin(struct import *import);
bool import_check_key(struct import *import, const struct rdb_item *item, unsigned version);
/* How many keys the cluster has. False: target.error says why that can't be told. */
bool import_cluster_keys(struct import *import, uint64_t *keys);
/* False: the cluster holds data, or can't be asked; that has been printed. */
bool import_cluster_is_empty(struct import *import);

#endif
