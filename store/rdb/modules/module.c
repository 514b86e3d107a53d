#include "store/rdb/modules/module.h"

#include <string.h>

#include "store/rdb/types.h"

/* The id of a type has 6 bits for each of 9 letters, and then the version. */
static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
#define LETTERS (RDB_MODULE_NAME_BYTES - 1)
#define LETTER_BITS 6u
#define VERSION_BITS 10u

/* The memory that a string may add to a value beside its bytes: two partial pages of a filter, and a part of the
 * header. */
#define TEXT_BYTES_MORE 1024u

static const struct module {
    struct rdb_type type; /* its name is that of TYPE */
    unsigned first_version, last_version;
    unsigned times; /* the value, and the memory to read it, take at most this many times the bytes of its texts */
} modules[] = {
    {{.number = RDB_TYPE_MODULE, .kind = RDB_JSON}, 3, 3, 10},
    {{.number = RDB_TYPE_MODULE, .kind = RDB_JSON}, 4, 4, 32},
    {{.number = RDB_TYPE_MODULE, .kind = RDB_BLOOM}, 2, 4, 3},
};

void rdb_module_name(const struct rdb_reader *reader, char name[RDB_MODULE_NAME_BYTES])
{
    struct rdb_reader copy = *reader;
    uint64_t id;
    memset(name, 0, RDB_MODULE_NAME_BYTES);
    if (rdb_take_length(&copy, &id)) {
        for (unsigned i = 0; i < LETTERS; i++, id <<= LETTER_BITS) {
            name[i] = letters[id >> (64 - LETTER_BITS)];
        }
    }
}

static const struct module *module_at(struct rdb_reader reader)
{
    char name[RDB_MODULE_NAME_BYTES];
    unsigned version;
    rdb_module_name(&reader, name);
    if (!rdb_module_take_version(&reader, &version)) {
        return NULL;
    }
    for (const struct module *m = modules; m < modules + sizeof modules / sizeof modules[0]; m++) {
        if (strcmp(name, keyspace_type_name((enum keyspace_type)m->type.kind)) == 0 && version >= m->first_version &&
            version <= m->last_version) {
            return m;
        }
    }
    return NULL;
}

const struct rdb_type *rdb_module_type(const struct rdb_reader *value)
{
    const struct module *module = module_at(*value);
    return module != NULL ? &module->type : NULL;
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

/* Skips one field. If it is a string, `*length` gets its length. */
static bool skip_field(struct rdb_reader *r, uint64_t tag, uint64_t *length)
{
    bool is_compressed;
    switch (tag) {
    case RDB_FIELD_SIGNED:
    case RDB_FIELD_UNSIGNED:
        return rdb_skip_lengths(r, 1);
    case RDB_FIELD_FLOAT:
        return rdb_skip_bytes(r, sizeof(float));
    case RDB_FIELD_DOUBLE:
        return rdb_skip_bytes(r, sizeof(double));
    case RDB_FIELD_TEXT:
        return rdb_skip_text(r, length, &is_compressed);
    default:
        return false;
    }
}

bool rdb_module_bound(struct rdb_reader *r, uint64_t *bytes)
{
    const struct module *module = module_at(*r);
    uint64_t tag, length = 0;
    *bytes = 0;
    if (!rdb_skip_lengths(r, 1)) {
        return false;
    }
    while (rdb_take_length(r, &tag)) {
        if (!skip_field(r, tag, &length)) {
            return tag == RDB_FIELD_END;
        }
        *bytes += module != NULL && tag == RDB_FIELD_TEXT ? length * module->times + TEXT_BYTES_MORE : 0;
    }
    return false;
}

bool rdb_module_skip(struct rdb_reader *r)
{
    uint64_t bytes;
    return rdb_module_bound(r, &bytes);
}

bool rdb_module_take_version(struct rdb_reader *r, unsigned *version)
{
    uint64_t id = 0;
    const bool ok = rdb_take_length(r, &id);
    *version = id % (1u << VERSION_BITS);
    return ok;
}

bool rdb_module_take_tag(struct rdb_reader *r, enum rdb_field tag)
{
    uint64_t found;
    return rdb_take_length(r, &found) && found == tag;
}

bool rdb_module_take_unsigned(struct rdb_reader *r, uint64_t max, uint64_t *value)
{
    return rdb_module_take_tag(r, RDB_FIELD_UNSIGNED) && rdb_take_length(r, value) && *value <= max;
}

bool rdb_module_take_double(struct rdb_reader *r, double *value)
{
    uint64_t bits = 0;
    const bool ok = rdb_module_take_tag(r, RDB_FIELD_DOUBLE) && rdb_take_number(r, sizeof bits, &bits);
    memcpy(value, &bits, sizeof bits);
    return ok;
}

/* --- Writing ------------------------------------------------------------------------------------------------------ */

void rdb_module_begin(const struct rdb_saving *s, unsigned version)
{
    const char *name = keyspace_type_name(s->value.type->type);
    uint64_t id = 0;
    for (unsigned i = 0; i < LETTERS; i++) {
        id = id << LETTER_BITS | (uint64_t)(strchr(letters, name[i]) - letters);
    }
    rdb_save_begin(s, RDB_TYPE_MODULE, RDB_VERSION);
    rdb_write_length(s->writer, id << VERSION_BITS | version);
}

void rdb_module_write_unsigned(struct rdb_writer *w, uint64_t value)
{
    rdb_write_length(w, RDB_FIELD_UNSIGNED);
    rdb_write_length(w, value);
}

void rdb_module_write_double(struct rdb_writer *w, double value)
{
    rdb_write_length(w, RDB_FIELD_DOUBLE);
    rdb_write(w, &value, sizeof value);
}
