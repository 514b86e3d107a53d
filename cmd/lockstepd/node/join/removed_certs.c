#include "cmd/lockstepd/node/join/removed_certs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cmd/lockstepd/node/certificates.h"

struct record_name {
    char text[RECORD_BYTES];
};

static struct record_name name_of_node(uint64_t id)
{
    struct record_name name;

    (void)snprintf(name.text, sizeof name.text, "key-of-node-%" PRIu64, id);
    return name;
}

static struct record_name name_of_key(const char *prefix, const char *key)
{
    struct record_name name;

    (void)snprintf(name.text, sizeof name.text, "%s%s", prefix, key);
    return name;
}

static void find_own_key(const struct config *config, char key[TLS_KEY_ID_BYTES])
{
    const struct tls_keys *keys = certificates_for_nodes(config->certificates);

    key[0] = '\0';
    if (keys != NULL) {
        tls_keys_id(keys, key);
    }
}

bool removed_certs_of_node(struct group *first, uint64_t id, char key[TLS_KEY_ID_BYTES])
{
    char text[RECORD_BYTES];
    const bool has = records_read(first, name_of_node(id).text, text);

    (void)snprintf(key, TLS_KEY_ID_BYTES, "%.32s", text);
    return has;
}

void removed_certs_tick(struct group *first, const struct config *config)
{
    char key[TLS_KEY_ID_BYTES], node[RECORD_BYTES];

    find_own_key(config, key);
    if (key[0] == '\0' || records_is(first, name_of_node(config->id).text, key)) {
        return;
    }
    if (removed_certs_find(first, key, node)) {
        removed_certs_set(first, key, config->id, REMOVED_CERTS_ALLOWED);
    } else {
        records_write(first, name_of_node(config->id).text, key);
    }
}

bool removed_certs_is_in_use(struct group *first, const struct config *config, const char *key, uint64_t except)
{
    char own[TLS_KEY_ID_BYTES];
    struct replica_info info;

    find_own_key(config, own);
    replica_info(group_replica(first), &info);
    bool is_in_use = config->id != except && strcmp(own, key) == 0;
    for (unsigned i = 0; i < info.n_servers && !is_in_use; i++) {
        is_in_use = info.servers[i].id != except && records_is(first, name_of_node(info.servers[i].id).text, key);
    }
    return is_in_use;
}

bool removed_certs_find(struct group *first, const char *key, char node[RECORD_BYTES])
{
    return (records_read(first, name_of_key(REMOVED_CERTS_PENDING, key).text, node) ||
            records_read(first, name_of_key(REMOVED_CERTS_SHARED, key).text, node)) &&
           strcmp(node, REMOVED_CERTS_ALLOWED) != 0;
}

void removed_certs_set(struct group *first, const char *key, uint64_t id, const char *text)
{
    records_write(first, name_of_key(REMOVED_CERTS_PENDING, key).text, text);
    records_write(first, name_of_node(id).text, key);
}

bool removed_certs_refuse(struct group *first, const struct config *config, const struct tls *tls)
{
    char key[TLS_KEY_ID_BYTES], node[RECORD_BYTES];

    tls_peer_key_id(tls, key);
    return removed_certs_find(first, key, node) && !removed_certs_is_in_use(first, config, key, 0);
}
