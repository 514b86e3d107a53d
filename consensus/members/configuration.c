#include "consensus/members/configuration.h"

#include <assert.h>
#include <string.h>

/* libraft's encoding: format u8, number of servers u64, then each: id u64, address with NUL, role u8; zero-padded
 * to 8. */
#define CORE_FORMAT 1u
#define CORE_ROLE_STANDBY 0u
#define CORE_ROLE_VOTER 1u
#define CORE_ROLE_MAX 2u

struct wire_settings {
    char magic[8];
    uint32_t version;
    uint32_t election_timeout_ms, heartbeat_ms, rho_ppm, feature_level;
    uint32_t reserved;
    uint64_t next_id;
};
static_assert(sizeof(struct wire_settings) == CONFIGURATION_SETTINGS_BYTES, "entry format");

/* This part follows in version 2 of the settings, which is written only for a group with a home. So releases that don't
 * know regions can read all other entries. */
struct wire_placement {
    char home[REGION_NAME_MAX];
    uint8_t survives_region, reads_everywhere;
    uint8_t reserved[6];
};
static_assert(sizeof(struct wire_settings) + sizeof(struct wire_placement) == CONFIGURATION_SETTINGS_BYTES_HOME,
              "entry format");

/* This part follows in version 3, which leaders write from LEVEL_TIMEOUT_CHANGES on. */
struct wire_change {
    uint32_t former_timeout_ms, reserved;
    uint64_t promised_from;
};
static_assert(CONFIGURATION_SETTINGS_BYTES_HOME + sizeof(struct wire_change) == CONFIGURATION_SETTINGS_BYTES_TIMEOUT,
              "entry format");

/* This part follows in version 4, which is written from a group's first replacement on. */
struct wire_replacement {
    uint32_t stage, votes;
    uint64_t old_id, new_id;
    char address[256];
};
static_assert(CONFIGURATION_SETTINGS_BYTES_TIMEOUT + sizeof(struct wire_replacement) ==
                  CONFIGURATION_SETTINGS_BYTES_REPLACEMENT,
              "entry format");

/* This part follows in version 5, which is written from LEVEL_HISTORY on. */
struct wire_history_id {
    uint64_t id, parent, index;
    uint32_t founders, is_implicit;
};
static_assert(CONFIGURATION_SETTINGS_BYTES_REPLACEMENT + sizeof(struct wire_history_id) ==
                  CONFIGURATION_SETTINGS_BYTES_MAX,
              "entry format");

[[gnu::nonstring]] static const char settings_magic[8] = "SETTINGS";
static const size_t settings_version_bytes[] = {0,
                                                CONFIGURATION_SETTINGS_BYTES,
                                                CONFIGURATION_SETTINGS_BYTES_HOME,
                                                CONFIGURATION_SETTINGS_BYTES_TIMEOUT,
                                                CONFIGURATION_SETTINGS_BYTES_REPLACEMENT,
                                                CONFIGURATION_SETTINGS_BYTES_MAX};
#define SETTINGS_VERSION_MAX 5u

uint32_t configuration_promise_ms(const struct configuration_settings *s)
{
    return s->former_timeout_ms > s->election_timeout_ms ? s->former_timeout_ms : s->election_timeout_ms;
}

uint32_t configuration_lease_ms(const struct configuration_settings *s)
{
    return s->former_timeout_ms != 0 && s->former_timeout_ms < s->election_timeout_ms ? s->former_timeout_ms
                                                                                      : s->election_timeout_ms;
}

void configuration_begin(struct configuration_settings *s, uint64_t index)
{
    s->history = history_id_fork(&s->history, index);
    s->former_timeout_ms = 0;
    s->promised_from = 0;
    s->replacement = (struct replacement){0};
}

bool configuration_timeouts_are_valid(uint32_t election_timeout_ms, uint32_t heartbeat_ms)
{
    return election_timeout_ms >= CONFIGURATION_TIMEOUT_MS_MIN && election_timeout_ms <= CONFIGURATION_TIMEOUT_MS_MAX &&
           heartbeat_ms >= 1 && heartbeat_ms <= election_timeout_ms / 3;
}

static uint32_t settings_version(const struct configuration_settings *s)
{
    if (s->history.id != 0 || s->history.parent != 0) {
        return 5;
    }
    if (s->replacement.stage != REPLACEMENT_NONE) {
        return 4;
    }
    if (s->former_timeout_ms != 0 || s->promised_from != 0) {
        return 3;
    }
    return s->placement.home[0] != '\0' ? 2 : 1;
}

static size_t settings_bytes(const struct configuration_settings *s)
{
    return settings_version_bytes[settings_version(s)];
}

static void placement_encode(const struct placement *p, uint8_t *out)
{
    struct wire_placement w = {.survives_region = p->survives_region, .reads_everywhere = p->reads_everywhere};

    memcpy(w.home, p->home, strlen(p->home));
    memcpy(out, &w, sizeof w);
}

static void replacement_encode(const struct replacement *r, uint8_t *out)
{
    struct wire_replacement w = {.stage = r->stage, .votes = r->votes, .old_id = r->old_id, .new_id = r->new_id};

    memcpy(w.address, r->address, strlen(r->address));
    memcpy(out, &w, sizeof w);
}

static void history_id_encode(const struct history_id *h, uint8_t *out)
{
    const struct wire_history_id w = {h->id, h->parent, h->index, h->founders, h->is_implicit};

    memcpy(out, &w, sizeof w);
}

static void settings_encode(const struct configuration_settings *s, uint8_t *out)
{
    const uint32_t version = settings_version(s);
    const struct wire_change change = {.former_timeout_ms = s->former_timeout_ms, .promised_from = s->promised_from};
    struct wire_settings w = {.version = version,
                              .election_timeout_ms = s->election_timeout_ms,
                              .heartbeat_ms = s->heartbeat_ms,
                              .rho_ppm = s->rho_ppm,
                              .feature_level = s->feature_level,
                              .next_id = s->next_id};

    memcpy(w.magic, settings_magic, sizeof w.magic);
    memcpy(out, &w, sizeof w);
    if (version >= 2) {
        placement_encode(&s->placement, out + sizeof w);
    }
    if (version >= 3) {
        memcpy(out + CONFIGURATION_SETTINGS_BYTES_HOME, &change, sizeof change);
    }
    if (version >= 4) {
        replacement_encode(&s->replacement, out + CONFIGURATION_SETTINGS_BYTES_TIMEOUT);
    }
    if (version >= 5) {
        history_id_encode(&s->history, out + CONFIGURATION_SETTINGS_BYTES_REPLACEMENT);
    }
}

static bool placement_decode(const uint8_t *data, bool may_be_none, struct placement *p)
{
    static const uint8_t zeros[sizeof(struct wire_placement)];
    struct wire_placement w;

    if (may_be_none && memcmp(data, zeros, sizeof w) == 0) {
        return true;
    }
    memcpy(&w, data, sizeof w);
    memcpy(p->home, w.home, sizeof w.home);
    p->home[sizeof w.home] = '\0';
    p->survives_region = w.survives_region == 1;
    p->reads_everywhere = w.reads_everywhere == 1;
    const size_t len = strlen(p->home);
    for (size_t i = len; i < sizeof w.home; i++) {
        if (w.home[i] != '\0') {
            return false;
        }
    }
    return region_name_is_valid(p->home) && w.survives_region <= 1 && w.reads_everywhere <= 1 &&
           memcmp(w.reserved, zeros, sizeof w.reserved) == 0;
}

static bool change_decode(const uint8_t *data, const struct wire_settings *settings, struct wire_change *change)
{
    memcpy(change, data, sizeof *change);
    return change->reserved == 0 &&
           (change->former_timeout_ms == 0 ||
            configuration_timeouts_are_valid(change->former_timeout_ms, settings->heartbeat_ms));
}

static bool replacement_decode(const uint8_t *data, bool may_be_none, struct replacement *r)
{
    static const uint8_t zeros[sizeof(struct wire_replacement)];
    struct wire_replacement w;

    if (may_be_none && memcmp(data, zeros, sizeof w) == 0) {
        return true;
    }
    memcpy(&w, data, sizeof w);
    if (w.stage == REPLACEMENT_NONE || w.stage > REPLACEMENT_CANCELLED || w.votes > 1 || w.old_id == 0 ||
        w.address[sizeof w.address - 1] != '\0') {
        return false;
    }
    *r = (struct replacement){
        .stage = (enum replacement_stage)w.stage, .votes = w.votes == 1, .old_id = w.old_id, .new_id = w.new_id};
    memcpy(r->address, w.address, sizeof r->address);
    return true;
}

static bool history_id_decode(const uint8_t *data, struct history_id *h)
{
    struct wire_history_id w;

    memcpy(&w, data, sizeof w);
    *h = (struct history_id){w.id, w.parent, w.index, w.founders, w.is_implicit == 1};
    return (w.id != 0 || w.parent != 0) && w.is_implicit <= 1;
}

/* Decodes the `len` bytes after the servers. Returns false if they are malformed. */
static bool settings_decode(const uint8_t *data, size_t len, struct configuration_settings *settings)
{
    struct wire_settings w;
    struct wire_change change = {0};
    struct placement placement = {0};

    if (len < sizeof w) {
        return false;
    }
    memcpy(&w, data, sizeof w);
    if (memcmp(w.magic, settings_magic, sizeof w.magic) != 0 || w.reserved != 0 || w.version < 1 ||
        w.version > SETTINGS_VERSION_MAX || len != settings_version_bytes[w.version] ||
        !configuration_timeouts_are_valid(w.election_timeout_ms, w.heartbeat_ms)) {
        return false;
    }
    if (w.version >= 2 && !placement_decode(data + sizeof w, w.version >= 3, &placement)) {
        return false;
    }
    if (w.version >= 3 && !change_decode(data + CONFIGURATION_SETTINGS_BYTES_HOME, &w, &change)) {
        return false;
    }
    *settings = (struct configuration_settings){.election_timeout_ms = w.election_timeout_ms,
                                                .former_timeout_ms = change.former_timeout_ms,
                                                .promised_from = change.promised_from,
                                                .heartbeat_ms = w.heartbeat_ms,
                                                .rho_ppm = w.rho_ppm,
                                                .feature_level = w.feature_level,
                                                .next_id = w.next_id,
                                                .placement = placement};
    if (w.version >= 4 &&
        !replacement_decode(data + CONFIGURATION_SETTINGS_BYTES_TIMEOUT, w.version >= 5, &settings->replacement)) {
        return false;
    }
    return w.version < 5 || history_id_decode(data + CONFIGURATION_SETTINGS_BYTES_REPLACEMENT, &settings->history);
}

/* Returns the length of the encoded server at `at`, or 0 if it is malformed. */
static size_t server_bytes(const uint8_t *at, size_t left, size_t address_max)
{
    uint64_t id;

    if (left < sizeof id) {
        return 0;
    }
    memcpy(&id, at, sizeof id);
    const uint8_t *address = at + sizeof id;
    const uint8_t *end = memchr(address, 0, left - sizeof id);
    if (id == 0 || end == NULL || (size_t)(end - address) > address_max) {
        return 0;
    }
    const size_t bytes = (size_t)(end + 1 - at) + 1;
    return bytes <= left && end[1] <= CORE_ROLE_MAX ? bytes : 0;
}

bool configuration_check(const void *data, size_t len, unsigned servers_max, size_t address_max,
                         struct configuration_settings *settings)
{
    const uint8_t *bytes = data;
    uint64_t n;
    size_t at = 1 + sizeof n;

    if (len < at || bytes[0] != CORE_FORMAT) {
        return false;
    }
    memcpy(&n, bytes + 1, sizeof n);
    if (n == 0 || n > servers_max) {
        return false;
    }
    for (uint64_t i = 0; i < n; i++) {
        const size_t taken = server_bytes(bytes + at, len - at, address_max);
        if (taken == 0) {
            return false;
        }
        at += taken;
    }
    at = (at + 7) & ~(size_t)7;
    return at <= len && settings_decode(bytes + at, len - at, settings);
}

unsigned configuration_servers(const void *data, struct configuration_server *servers, unsigned servers_max)
{
    const uint8_t *at = data;
    uint64_t n;

    memcpy(&n, at + 1, sizeof n);
    at += 1 + sizeof n;
    const unsigned taken = n < servers_max ? (unsigned)n : servers_max;
    for (unsigned i = 0; i < taken; i++) {
        struct configuration_server *s = &servers[i];
        memcpy(&s->id, at, sizeof s->id);
        s->address = (const char *)at + sizeof s->id;
        at += sizeof s->id + strlen(s->address) + 1;
        s->voter = *at++ == CORE_ROLE_VOTER;
    }
    return taken;
}

size_t configuration_bytes(const struct configuration_server *servers, unsigned n,
                           const struct configuration_settings *settings)
{
    size_t bytes = 1 + sizeof(uint64_t);

    for (unsigned i = 0; i < n; i++) {
        for (unsigned k = 0; k < i; k++) {
            if (servers[k].id == servers[i].id || strcmp(servers[k].address, servers[i].address) == 0) {
                return 0;
            }
        }
        if (servers[i].id == 0) {
            return 0;
        }
        bytes += sizeof servers[i].id + strlen(servers[i].address) + 2;
    }
    return ((bytes + 7) & ~(size_t)7) + settings_bytes(settings);
}

void configuration_encode(const struct configuration_server *servers, unsigned n,
                          const struct configuration_settings *settings, void *out)
{
    const size_t bytes = configuration_bytes(servers, n, settings) - settings_bytes(settings);
    const uint64_t count = n;
    uint8_t *at = out;

    memset(out, 0, bytes);
    *at++ = CORE_FORMAT;
    memcpy(at, &count, sizeof count);
    at += sizeof count;
    for (unsigned i = 0; i < n; i++) {
        const size_t len = strlen(servers[i].address) + 1;
        memcpy(at, &servers[i].id, sizeof servers[i].id);
        memcpy(at + sizeof servers[i].id, servers[i].address, len);
        at += sizeof servers[i].id + len;
        *at++ = servers[i].voter ? CORE_ROLE_VOTER : CORE_ROLE_STANDBY;
    }
    settings_encode(settings, (uint8_t *)out + bytes);
}
