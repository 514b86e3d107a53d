/* The tables of --table as PostgreSQL's catalog describes them, and the one way in which their values become columns of
 * a row. Owns the connection that is not for replication. One thread. */
#ifndef LOCKSTEP_SYNC_POSTGRES_TABLES_H
#define LOCKSTEP_SYNC_POSTGRES_TABLES_H

#include "cmd/sync/mapping.h"
#include "cmd/sync/postgres/session.h"

/* Selects table $2 and its partitions. Unlike pg_partition_tree it takes no lock, so ALTER TABLE can't block it. */
#define TABLES_TREE_SQL                                                                                                \
    "WITH RECURSIVE tree(oid, is_root, attached) AS (SELECT to_regclass($2::text)::oid, true, NULL::text"              \
    " UNION ALL SELECT inhrelid, false, i.xmin::text FROM pg_inherits i JOIN tree ON inhparent = tree.oid) "

#define TABLES_SNAPSHOT_BYTES 512u /* the most that a position stores of a snapshot */

enum value_kind { VALUE_TEXT = 't', VALUE_NUMBER = 'n', VALUE_BOOL = 'b', VALUE_JSON = 'j' };

struct table_column {
    struct iovec name;
    enum value_kind kind;
};

/* Hashes of what the catalog says about a table. If `meaning` differs, or both other hashes do (a rewrite by ALTER
 * TABLE), rows have changed or changes were lost without a message in the stream. */
struct shape {
    uint64_t meaning; /* columns, types, partitions and publication */
    uint64_t entries; /* the versions of their catalog rows, which harmless DDL changes, too */
    uint64_t files;   /* the data files, which VACUUM FULL and TRUNCATE change, too */
};

/* The shapes of the tables whose keys are up to date, in any order. */
struct shapes {
    struct shape at[SYNC_MAPS_MAX];
    struct copy {
        uint64_t flushed_lsn; /* 0: the stream has passed it */
        char snapshot[TABLES_SNAPSHOT_BYTES];
    } copies[SYNC_MAPS_MAX];
    unsigned n;
    uint32_t newest;  /* the highest OID that they cover */
    uint64_t entries; /* instead of `at`, in a position of version 0.3: the sum for all tables */
};

struct table {
    struct mapping *mapping;
    struct table_column *columns; /* the columns that pgoutput sends */
    unsigned n_columns;
    const char *name, *select; /* SQL: the quoted name, and the query for all rows */
    uint64_t rows;             /* an estimate */
    bool is_partitioned;
    PGresult *description, *members; /* hold the texts, and the relations */
    struct shape shape, known;       /* at the last refresh: with and without the partitions that were new then */
    bool must_copy;                  /* its keys must be cleared, and its rows copied */
    bool is_blocked;                 /* the stream lacks some of its changes until the set-up is mended */
    uint64_t retry_ms;               /* after a copy has failed, it is blocked until then */
    unsigned n_failures;             /* failed copies since the last complete one */
    /* The state of the table's last copy. */
    char *snapshot;                     /* the transactions that it shows are in the copy */
    uint64_t flushed_lsn, inserted_lsn; /* the end of the WAL just after that snapshot */
};

struct tables {
    struct pg_session session;
    char publication[64]; /* also the name of the slot; only [a-z0-9_] */
    struct table all[SYNC_MAPS_MAX];
    unsigned n;
    uint32_t newest;
    uint64_t seed;                 /* the seed of the hash shape.meaning */
    uint64_t stamp, checked_stamp; /* hashes of what the set-up depends on, at the last refresh and last check */
};

/* Connects. `tables` must be all zero, and must be closed after a failure, too. */
enum sync_status tables_open(struct tables *tables, struct sync *sync);
void tables_close(struct tables *tables);

/* Reads the shapes, and sets `must_copy` where they have changed by more than newly created partitions. */
enum sync_status tables_refresh(struct tables *tables);
/* Does the first refresh, which compares with stored shapes. */
enum sync_status tables_resume(struct tables *tables, const struct shapes *stored);
/* Fills in the shapes to store with the position `lsn`. */
void tables_shapes(const struct tables *tables, uint64_t lsn, struct shapes *shapes);
/* Reads the columns of table `t`. Call it after tables_refresh, so that a change in between shows in the next shape. */
enum sync_status tables_describe(struct tables *tables, unsigned t);
/* Returns the first table with `must_copy`, or NULL if there is none. */
struct table *tables_to_copy(struct tables *tables);

/* True if the relation was the table, or one of its partitions, at the last refresh. */
bool table_has(const struct table *table, uint32_t relation);
/* Returns column `i` with a value in PostgreSQL's text form, which it borrows. A NULL iov_base is an SQL NULL. */
struct column table_column(const struct table *table, unsigned i, struct iovec text);

#endif
