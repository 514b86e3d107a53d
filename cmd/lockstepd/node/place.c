#include "cmd/lockstepd/node/place.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cmd/lockstepd/node/address.h"
#include "cmd/lockstepd/node/join/records.h"
#include "cmd/lockstepd/calls/command.h"
#include "store/settings.h"

#define TEXT_BYTES (2 * PLACE_LABEL_MAX + 32)

static void read_record(struct group *first, uint64_t id, char name[RECORD_BYTES], char text[TEXT_BYTES])
{
    struct store_setting setting;

    (void)snprintf(name, RECORD_BYTES, PLACE_RECORD_PREFIX "%" PRIu64, id);
    if (!store_setting_find(group_store(first), name, &setting) || !arg_text(setting.value, text, TEXT_BYTES)) {
        text[0] = '\0';
    }
}

struct place place_of(struct group *first, const struct replica_server *member)
{
    struct config_member address = {0};

    (void)address_parse(member->address, &address);
    return place_of_id(first, member->id, address.host);
}

struct place place_of_id(struct group *first, uint64_t id, const char *host)
{
    char name[RECORD_BYTES], text[TEXT_BYTES], *rest = text;
    struct place place = {0};

    read_record(first, id, name, text);
    const char *named = strsep(&rest, ","), *zone = strsep(&rest, ","), *nodes = strsep(&rest, ",");
    (void)snprintf(place.host, sizeof place.host, "%.127s", named[0] != '\0' ? named : host);
    (void)snprintf(place.zone, sizeof place.zone, "%.64s", zone != NULL ? zone : "");
    place.pool_nodes = nodes != NULL ? (uint32_t)strtoul(nodes, NULL, 10) : 0;
    return place;
}

void place_publish(struct group *first, const struct config *config)
{
    const struct place own = place_own(config, "");
    char name[RECORD_BYTES], stored[TEXT_BYTES], text[TEXT_BYTES] = "";

    read_record(first, config->id, name, stored);
    if (own.host[0] != '\0' || own.zone[0] != '\0' || own.pool_nodes != 0) {
        (void)snprintf(text, sizeof text, "%.64s,%.64s,%" PRIu32, own.host, own.zone, own.pool_nodes);
    }
    if (strcmp(text, stored) != 0) {
        records_write(first, name, text);
    }
}
