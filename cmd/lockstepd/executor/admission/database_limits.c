#include "cmd/lockstepd/executor/admission/database_limits.h"

#include "base/number.h"
#include "cmd/lockstepd/executor/internal.h"
#include "store/idmp.h"

void database_limits_configure(struct executor *ex)
{
    const struct store_database_rules *rules = &ex->config.settings.databases;
    struct database_limits *limits = &ex->eviction.limits;

    limits->limited = limits->exhausted = 0;
    for (unsigned i = 0; i < STORE_DATABASES; i++) {
        limits->limited |= rules->limit_bytes[i] != 0 ? 1u << i : 0;
    }
    store_set_database_rules(ex->config.store, rules);
    admission_update(ex);
}

uint64_t database_limits_excess(const struct executor *ex, unsigned database)
{
    const uint64_t limit = ex->config.settings.databases.limit_bytes[database];
    struct store_database now;

    if (limit == 0) {
        return 0;
    }
    store_database(ex->config.store, database, &now);
    return saturating_sub(now.bytes, limit + ex->eviction.limits.evicting_bytes[database]);
}

static bool is_full(const struct executor *ex, unsigned database)
{
    return (!eviction_applies_to(ex, database) || (ex->eviction.limits.exhausted >> database & 1) != 0) &&
           database_limits_excess(ex, database) > 0;
}

unsigned database_limits_full(const struct executor *ex)
{
    unsigned full = 0;

    for (unsigned left = ex->eviction.limits.limited; left != 0; left &= left - 1) {
        const unsigned database = (unsigned)__builtin_ctz(left);
        full |= is_full(ex, database) ? 1u << database : 0;
    }
    return full;
}

/* Removes IDMP and CHECK from a command. Returns the database to which the command adds a client's data, or
 * STORE_DATABASES if there is none. */
static unsigned unwrap(struct store_request *one)
{
    one->command = one->command != NULL ? store_command_guarded(one->command, &one->argv, &one->argc) : NULL;
    return one->command != NULL && (one->command->flags & COMMAND_INTERNAL) == 0 ? store_growing_database(one)
                                                                                 : STORE_DATABASES;
}

bool database_limits_admit(const struct executor *ex, const struct store_request *in, uint64_t bytes,
                           uint64_t in_flight)
{
    bool admit = true;

    for (unsigned i = 0; i < store_request_count(in) && admit; i++) {
        struct store_request one = store_request_at(in, i);
        const unsigned database = unwrap(&one);
        struct store_database now;
        if ((ex->eviction.limits.limited >> database & 1) != 0) {
            const uint64_t limit = ex->config.settings.databases.limit_bytes[database];
            store_database(ex->config.store, database, &now);
            const uint64_t allowed = store_database_grace(limit) + saturating_sub(limit, now.bytes);
            const bool is_move =
                (store_command_measured(one.command, one.argv, one.argc)->flags & COMMAND_DENYOOM) == 0;
            admit = !is_move && bytes <= limit && in_flight + (admission_has_growth_rule(in) ? bytes : 0) <= allowed;
        }
    }
    return admit;
}

const char *database_limits_check(struct executor *ex, const struct store_request *in, uint64_t bytes)
{
    for (unsigned i = 0; i < store_request_count(in); i++) {
        struct store_request one = store_request_at(in, i);
        const unsigned database = unwrap(&one);
        if (database == STORE_DATABASES || database_limits_excess(ex, database) == 0) {
            continue;
        }
        eviction_trim_database(ex, database, bytes);
        if (is_full(ex, database)) {
            return store_full_database_error(database, in->command == NULL);
        }
    }
    return NULL;
}
