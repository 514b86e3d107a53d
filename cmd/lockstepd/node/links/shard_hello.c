#include "cmd/lockstepd/node/links/shard_hello.h"

#include <assert.h>

#include "cmd/lockstepd/node/shards/shard_list.h"

#define SHARD_HELLO_VERSION 1u

struct wire_shard_hello {
    char magic[8];
    uint32_t version, unused;
    uint8_t from_uuid[16];
    uint64_t from_id;
    uint8_t to_uuid[16];
    uint64_t to_id;
    char shard_name[40];
};
static_assert(sizeof(struct wire_shard_hello) == SHARD_HELLO_BYTES, "wire format");

[[gnu::nonstring]] static const char magic[8] = "LOCKSHRD";

bool shard_hello_is(const void *bytes, size_t len)
{
    return len >= sizeof magic && memcmp(bytes, magic, sizeof magic) == 0;
}

void shard_hello_encode(const struct shard_hello *hello, uint8_t bytes[SHARD_HELLO_BYTES])
{
    struct wire_shard_hello w = {.version = SHARD_HELLO_VERSION, .from_id = hello->from.id, .to_id = hello->to.id};

    memcpy(w.magic, magic, sizeof w.magic);
    memcpy(w.from_uuid, hello->from.uuid, sizeof w.from_uuid);
    memcpy(w.to_uuid, hello->to.uuid, sizeof w.to_uuid);
    memcpy(w.shard_name, hello->shard_name, strlen(hello->shard_name));
    memcpy(bytes, &w, sizeof w);
}

const char *shard_hello_decode(const void *bytes, size_t len, struct shard_hello *hello)
{
    struct wire_shard_hello w;

    if (len < sizeof w || !shard_hello_is(bytes, len)) {
        return "it is not a Lockstep node that links shards";
    }
    memcpy(&w, bytes, sizeof w);
    if (w.version != SHARD_HELLO_VERSION) {
        return "it speaks another version of the protocol between shards";
    }
    if (w.from_id == 0 || (w.shard_name[0] != '\0' && !shard_name_is_valid(w.shard_name))) {
        return "its id or the name of its shard is malformed";
    }
    *hello = (struct shard_hello){.from.id = w.from_id, .to.id = w.to_id};
    memcpy(hello->from.uuid, w.from_uuid, sizeof w.from_uuid);
    memcpy(hello->to.uuid, w.to_uuid, sizeof w.to_uuid);
    memcpy(hello->shard_name, w.shard_name, strlen(w.shard_name));
    return NULL;
}
