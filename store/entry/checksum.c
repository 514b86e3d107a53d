#include "store/entry/checksum.h"

#include <string.h>

#include "store/command.h"
#include "store/guards/idmp_record.h"

#define CHECKSUM_MAX 0xffffffu

static uint64_t mix(uint64_t seed, uint64_t word)
{
    return XXH3_64bits_withSeed(&word, sizeof word, seed);
}

/* Mixes one element into the hash. Returns the next sink, or NULL. */
static struct store_reply *add(struct store_reply *r, unsigned kind, uint64_t word)
{
    struct reply_hash *hash = (struct reply_hash *)r;
    hash->value = mix(hash->value + kind, word);
    return hash->to;
}

static uint64_t bits_of(double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    return bits;
}

/* Defines hash_OP, which adds an element, and calls OP of the next sink. */
#define ELEMENT(op, parameters, kind, word, arguments)                                                                 \
    static void hash_##op parameters                                                                                   \
    {                                                                                                                  \
        struct store_reply *to = add(r, kind, word);                                                                   \
        if (to != NULL) {                                                                                              \
            to->ops->op arguments;                                                                                     \
        }                                                                                                              \
    }

ELEMENT(status, (struct store_reply * r, const char *text), REPLY_STATUS, XXH3_64bits(text, strlen(text)), (to, text))
ELEMENT(error, (struct store_reply * r, const char *text, size_t len), REPLY_ERROR, XXH3_64bits(text, len),
        (to, text, len))
ELEMENT(integer, (struct store_reply * r, int64_t value), REPLY_INTEGER, (uint64_t)value, (to, value))
ELEMENT(real, (struct store_reply * r, double value), REPLY_REAL, bits_of(value), (to, value))
ELEMENT(bulk, (struct store_reply * r, const void *data, size_t len), REPLY_BULK, XXH3_64bits(data, len),
        (to, data, len))
ELEMENT(null, (struct store_reply * r), REPLY_NULL, 0, (to))
ELEMENT(null_array, (struct store_reply * r), REPLY_NULL_ARRAY, 0, (to))

/* Defines hash_OP, which only calls the next sink: a later version may frame the same elements in another way. */
#define FRAMING(op, parameters, arguments)                                                                             \
    static void hash_##op parameters                                                                                   \
    {                                                                                                                  \
        struct store_reply *to = ((struct reply_hash *)r)->to;                                                         \
        if (to != NULL) {                                                                                              \
            to->ops->op arguments;                                                                                     \
        }                                                                                                              \
    }

FRAMING(aggregate, (struct store_reply * r, enum store_aggregate kind, size_t n), (to, kind, n))
FRAMING(open, (struct store_reply * r), (to))
FRAMING(close, (struct store_reply * r, enum store_aggregate kind, size_t n), (to, kind, n))

static void end_chunks_if_complete(struct reply_hash *hash)
{
    if (hash->left == 0) {
        (void)add(&hash->reply, REPLY_BULK, XXH3_64bits_digest(&hash->pieces));
    }
}

static void hash_bulk_begin(struct store_reply *r, size_t len)
{
    struct reply_hash *hash = (struct reply_hash *)r;
    hash->left = len;
    (void)XXH3_64bits_reset(&hash->pieces);
    end_chunks_if_complete(hash);
    if (hash->to != NULL) {
        hash->to->ops->bulk_begin(hash->to, len);
    }
}

static void hash_bulk_chunk(struct store_reply *r, const void *data, size_t len)
{
    struct reply_hash *hash = (struct reply_hash *)r;
    if (len > 0) {
        hash->left -= len;
        (void)XXH3_64bits_update(&hash->pieces, data, len);
        end_chunks_if_complete(hash);
    }
    if (hash->to != NULL) {
        hash->to->ops->bulk_chunk(hash->to, data, len);
    }
}

static void hash_boolean(struct store_reply *r, bool value)
{
    struct store_reply *to = add(r, REPLY_INTEGER, value);
    if (to != NULL && to->ops->boolean != NULL) {
        to->ops->boolean(to, value);
    } else if (to != NULL) {
        to->ops->integer(to, value);
    }
}

static void hash_forms(struct store_reply *r, struct store_forms forms)
{
    struct reply_hash *hash = (struct reply_hash *)r;
    struct store_reply *to = hash->to;
    hash->to = NULL;
    forms.write(forms.ctx, r, 2);
    hash->to = to;
    store_reply_forms(to, forms);
}

void reply_hash_init(struct reply_hash *hash, struct store_reply *to)
{
    static const struct store_reply_ops ops = {.status = hash_status,
                                               .error = hash_error,
                                               .integer = hash_integer,
                                               .real = hash_real,
                                               .bulk = hash_bulk,
                                               .bulk_begin = hash_bulk_begin,
                                               .bulk_chunk = hash_bulk_chunk,
                                               .boolean = hash_boolean,
                                               .null = hash_null,
                                               .null_array = hash_null_array,
                                               .aggregate = hash_aggregate,
                                               .open = hash_open,
                                               .close = hash_close,
                                               .forms = hash_forms};
    hash->reply = (struct store_reply){.ops = &ops};
    hash->value = 0;
    hash->to = to;
}

bool checksum_counts(const struct store_command *command)
{
    return command->id != COMMAND_ID_IDMP_RECORD;
}

uint32_t checksum_add(uint32_t checksum, const struct store_command *command, uint64_t reply_hash)
{
    return checksum_counts(command) ? 1 + (uint32_t)(mix(checksum, reply_hash) % CHECKSUM_MAX) : checksum;
}
