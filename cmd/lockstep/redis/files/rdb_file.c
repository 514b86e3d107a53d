#include "cmd/lockstep/redis/files/rdb_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/arg.h"

#define HEADER_BYTES 9u /* REDIS0010 or VALKEY080 */
#define CHECKSUM_BYTES 8u
#define CHECK_BYTES ((size_t)4 << 20)

/* These opcodes can stand where the type of a value is expected. */
enum {
    OP_SLOT_IMPORT = 243,
    OP_SLOT_INFO = 244,
    OP_MODULE_AUX = 247,
    OP_IDLE = 248,
    OP_FREQUENCY = 249,
    OP_AUX = 250,
    OP_RESIZE = 251,
    OP_DEADLINE_MS = 252,
    OP_DEADLINE_S = 253,
    OP_DATABASE = 254,
    OP_END = 255
};

__attribute__((format(printf, 2, 3))) static bool fail(struct rdb_file *file, const char *format, ...)
{
    va_list args;
    const int n = snprintf(file->error, sizeof file->error, "%.300s: ", file->path);
    va_start(args, format);
    (void)vsnprintf(file->error + n, sizeof file->error - (size_t)n, format, args);
    va_end(args);
    return false;
}

/* --- Opening ------------------------------------------------------------------------------------------------------ */

static bool read_header(struct rdb_file *file)
{
    char digits[5] = "";
    const bool is_long = file->data != NULL && file->bytes >= HEADER_BYTES;
    const bool valkey = is_long && memcmp(file->data, "VALKEY", 6) == 0;
    if (!valkey && (!is_long || memcmp(file->data, "REDIS", 5) != 0)) {
        return fail(file, "this is no RDB file: it doesn't begin with REDIS or VALKEY");
    }
    memcpy(digits, file->data + (valkey ? 6 : 5), valkey ? 3 : 4);
    if (sscanf(digits, "%4u", &file->version) != 1 || file->version == 0 || file->version > RDB_VERSION_MAX) {
        return fail(file, "version %s of the RDB format is not known: 1 to %u are", digits, RDB_VERSION_MAX);
    }
    file->at = HEADER_BYTES;
    return true;
}

bool rdb_file_map(struct rdb_file *file, int fd, uint64_t bytes, const char *path)
{
    *file = (struct rdb_file){.path = path, .bytes = bytes, .mapped = bytes};
    void *data = bytes > 0 ? mmap(NULL, (size_t)bytes, PROT_READ, MAP_PRIVATE, fd, 0) : NULL;
    if (data == MAP_FAILED) {
        return fail(file, "can't map the file into memory: %s", strerror(errno));
    }
    file->data = data;
    if (!read_header(file)) {
        rdb_file_close(file);
        return false;
    }
    (void)madvise(data, (size_t)bytes, MADV_SEQUENTIAL);
    return true;
}

bool rdb_file_open(struct rdb_file *file, const char *path)
{
    struct stat st;
    *file = (struct rdb_file){.path = path};
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return fail(file, "%s", strerror(errno));
    }
    const bool ok = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) ? rdb_file_map(file, fd, (uint64_t)st.st_size, path)
                                                               : fail(file, "this is no regular file");
    close(fd);
    return ok;
}

void rdb_file_close(struct rdb_file *file)
{
    if (file->data != NULL) {
        (void)munmap((void *)(uintptr_t)file->data, file->mapped);
        file->data = NULL;
    }
}

static bool check_sum(struct rdb_file *file, void (*progress)(void *ctx, uint64_t bytes), void *ctx)
{
    uint64_t crc = 0, expected;
    if (file->version < 5) {
        return true;
    }
    if (file->bytes < HEADER_BYTES + 1 + CHECKSUM_BYTES || file->data[file->bytes - CHECKSUM_BYTES - 1] != OP_END) {
        return fail(file, "the end is missing: the file was cut off, or is still being written");
    }
    const uint8_t *end = file->data + file->bytes - CHECKSUM_BYTES;
    memcpy(&expected, end, sizeof expected);
    /* 0 means that there is no checksum. */
    for (const uint8_t *at = file->data; at < end && expected != 0; at += CHECK_BYTES) {
        crc = rdb_crc64(crc, at, (size_t)(end - at) < CHECK_BYTES ? (size_t)(end - at) : CHECK_BYTES);
        if (progress != NULL) {
            progress(ctx, (uint64_t)(at - file->data));
        }
    }
    return crc == expected || fail(file, "the checksum is wrong: the file is damaged. Copy it again");
}

/* Reads all items, sets `*end` to where they end, and rewinds the file. */
static bool walk(struct rdb_file *file, uint64_t *end)
{
    enum rdb_item_kind kind = RDB_ITEM_KEY;
    struct rdb_item item;
    while (kind != RDB_ITEM_END && kind != RDB_ITEM_FAILED) {
        kind = rdb_file_next(file, &item);
        rdb_item_free(&item);
    }
    *end = file->at + (file->version < 5 ? 0 : CHECKSUM_BYTES);
    file->at = HEADER_BYTES;
    file->database = 0;
    return kind == RDB_ITEM_END;
}

bool rdb_file_check(struct rdb_file *file, void (*progress)(void *ctx, uint64_t bytes), void *ctx)
{
    uint64_t end;
    return check_sum(file, progress, ctx) && walk(file, &end);
}

bool rdb_file_find_end(struct rdb_file *file)
{
    uint64_t end;
    if (!walk(file, &end)) {
        return false;
    }
    file->bytes = end < file->bytes ? end : file->bytes;
    return true;
}

/* --- Items -------------------------------------------------------------------------------------------------------- */

static bool take_module_aux(struct rdb_file *file, struct rdb_reader *r)
{
    char name[RDB_MODULE_NAME_BYTES];
    struct rdb_reader fields = *r;
    uint64_t n = 0;
    rdb_module_name(r, name);
    /* After the id and the point of saving, RediSearch has the number of its indexes. */
    if (strcmp(name, "ft_index0") == 0 && rdb_skip_lengths(&fields, 4) && rdb_take_length(&fields, &n)) {
        file->has_indexes = file->has_indexes || n > 0;
    }
    return rdb_module_skip(r);
}

bool rdb_skip_texts(struct rdb_reader *r, unsigned n)
{
    struct rdb_text text;
    bool ok = true;
    for (unsigned i = 0; i < n && ok; i++) {
        ok = rdb_take_text(r, RDB_TEXT_BYTES_MAX, &text);
        if (ok) {
            rdb_text_free(&text);
        }
    }
    return ok;
}

static bool text_is(const struct rdb_text *text, const char *word)
{
    return text->bytes.iov_len == strlen(word) && memcmp(text->bytes.iov_base, word, text->bytes.iov_len) == 0;
}

const char rdb_file_is_base[] =
    "the file is the base of an append-only file, and lacks all later writes: import its folder";
static const char part_of_cluster[] = "the file is from one node of a Redis Cluster: import the file of each primary";

/* Reads an auxiliary field: a name and a value that describe the file. */
static bool take_aux(struct rdb_file *file, struct rdb_reader *r)
{
    struct rdb_text name, value;
    if (!rdb_take_text(r, RDB_TEXT_BYTES_MAX, &name)) {
        return false;
    }
    const bool ok = rdb_take_text(r, RDB_TEXT_BYTES_MAX, &value);
    if (ok) {
        int64_t number;
        if (text_is(&name, "aof-base") && text_is(&value, "1") && file->part == NULL) {
            file->part = rdb_file_is_base;
        } else if (text_is(&name, "aof-preamble")) {
            file->is_preamble = text_is(&value, "1");
        } else if (text_is(&name, "repl-stream-db") && arg_integer(value.bytes, &number) && number >= 0) {
            file->stream_database = (unsigned)number;
        } else if (text_is(&name, "slot-info")) { /* Valkey writes this in place of OP_SLOT_INFO */
            file->part = part_of_cluster;
        }
        rdb_text_free(&value);
    }
    rdb_text_free(&name);
    return ok;
}

/* Reads the data of an opcode that precedes a key. Returns false if `op` is the type of a value, or unknown. `*ok`
 * tells whether the data was well-formed. */
static bool take_op(struct rdb_file *file, struct rdb_reader *r, uint64_t op, struct rdb_item *item, bool *ok)
{
    uint64_t value = 0;
    switch (op) {
    case OP_DATABASE:
        *ok = rdb_take_length(r, &value);
        file->database = (unsigned)value;
        return true;
    case OP_DEADLINE_MS:
    case OP_DEADLINE_S:
        *ok = rdb_take_number(r, op == OP_DEADLINE_MS ? 8 : 4, &value);
        item->deadline_ms = op == OP_DEADLINE_MS ? value : value * 1000;
        return true;
    case OP_RESIZE:
        *ok = rdb_skip_lengths(r, 2);
        return true;
    case OP_SLOT_INFO:
        *ok = rdb_skip_lengths(r, 3);
        file->part = part_of_cluster;
        return true;
    case OP_IDLE:
        *ok = rdb_skip_lengths(r, 1);
        return true;
    case OP_FREQUENCY:
        *ok = rdb_take_number(r, 1, &value);
        return true;
    case OP_AUX:
        *ok = take_aux(file, r);
        return true;
    case OP_MODULE_AUX:
        *ok = take_module_aux(file, r);
        return true;
    default:
        return false;
    }
}

static enum rdb_item_kind take_function(struct rdb_reader *r, struct rdb_item *item)
{
    if (!rdb_take_text(r, RDB_TEXT_BYTES_MAX, &item->text)) {
        return RDB_ITEM_FAILED;
    }
    item->value = item->text.bytes;
    return RDB_ITEM_FUNCTION;
}

/* Reads a key's name and value. `op` is the value's type. */
static enum rdb_item_kind take_key(struct rdb_reader *r, uint64_t op, struct rdb_item *item)
{
    uint64_t bytes;
    if (!rdb_take_text(r, RDB_TEXT_BYTES_MAX, &item->text)) {
        return RDB_ITEM_FAILED;
    }
    item->name = item->text.bytes;
    item->type_number = (unsigned)op;
    item->type = rdb_type_of((unsigned)op, r);
    const uint8_t *begin = r->at;
    const bool ok =
        item->type != NULL ? rdb_value_skip(r, item->type, &bytes) : op == RDB_TYPE_MODULE && rdb_module_skip(r);
    item->value = (struct iovec){.iov_base = (void *)(uintptr_t)begin, .iov_len = (size_t)(r->at - begin)};
    return !ok ? RDB_ITEM_FAILED : item->type != NULL ? RDB_ITEM_KEY : RDB_ITEM_STRANGE;
}

static bool is_known(uint64_t op, unsigned version)
{
    return op >= OP_SLOT_INFO || op == RDB_TYPE_MODULE || rdb_type_find((unsigned)op, version) != NULL;
}

enum rdb_item_kind rdb_file_next(struct rdb_file *file, struct rdb_item *item)
{
    struct rdb_reader r = {.at = file->data + file->at, .left = file->bytes - file->at, .version = file->version};
    enum rdb_item_kind kind = RDB_ITEM_FAILED;
    uint64_t op = 0;
    bool ok;
    *item = (struct rdb_item){0};
    do {
        ok = rdb_take_number(&r, 1, &op);
    } while (ok && take_op(file, &r, op, item, &ok) && ok);
    if (ok) {
        kind = op == OP_END ? RDB_ITEM_END : op == RDB_OP_FUNCTION ? take_function(&r, item) : take_key(&r, op, item);
    }
    if (kind == RDB_ITEM_FAILED && !is_known(op, file->version)) {
        fail(file,
             "after byte %" PRIu64 " is an item of RDB type %" PRIu64 ", which Lockstep does not have, and can't read "
             "past. Delete such keys, or use --from, which names them and leaves them out",
             file->at, op);
        return kind;
    }
    if (kind == RDB_ITEM_FAILED) {
        fail(file, "the data after byte %" PRIu64 " can't be read: it is damaged", file->at);
        return kind;
    }
    item->database = file->database;
    file->at = file->bytes - r.left;
    return kind;
}

void rdb_item_free(struct rdb_item *item)
{
    rdb_text_free(&item->text);
}
