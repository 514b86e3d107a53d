/* Inside store/rdb/: the framing of the values of Redis's modules. A value begins with the name and the version of its
 * type. Fields follow, each after its tag, and then RDB_FIELD_END. */
#ifndef LOCKSTEP_STORE_RDB_MODULES_MODULE_H
#define LOCKSTEP_STORE_RDB_MODULES_MODULE_H

#include "store/rdb/codec.h"

enum rdb_field {
    RDB_FIELD_END,
    RDB_FIELD_SIGNED,
    RDB_FIELD_UNSIGNED,
    RDB_FIELD_FLOAT,
    RDB_FIELD_DOUBLE,
    RDB_FIELD_TEXT
};

/* These implement rdb_type_of and rdb_value_skip for the values of modules. */
const struct rdb_type *rdb_module_type(const struct rdb_reader *value);
bool rdb_module_bound(struct rdb_reader *reader, uint64_t *bytes);

/* These return false if the input has something else next. */
bool rdb_module_take_version(struct rdb_reader *reader, unsigned *version);
bool rdb_module_take_tag(struct rdb_reader *reader, enum rdb_field tag);
bool rdb_module_take_unsigned(struct rdb_reader *reader, uint64_t max, uint64_t *value);
bool rdb_module_take_double(struct rdb_reader *reader, double *value);

/* Calls rdb_save_begin, and writes the name of the value's type with this version. */
void rdb_module_begin(const struct rdb_saving *saving, unsigned version);
void rdb_module_write_unsigned(struct rdb_writer *writer, uint64_t value);
void rdb_module_write_double(struct rdb_writer *writer, double value);

#endif
