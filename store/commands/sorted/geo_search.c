/* Searches for the members in a circle, a box or a polygon: GEOSEARCH, GEORADIUS and their relatives. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/levels.h"
#include "store/commands/collections/collection.h"
#include "store/commands/sorted/found.h"
#include "store/commands/sorted/geo.h"
#include "store/commands/sorted/geo_cell.h"
#include "store/commands/number.h"
#include "store/entry/allocate.h"
#include "store/value/zset.h"

enum geo_command {
    GEO_RADIUS,    /* GEORADIUS: a point, a radius and a unit, then options */
    GEO_BY_MEMBER, /* GEORADIUSBYMEMBER: a member instead of the point */
    GEO_SEARCH     /* GEOSEARCH: options alone */
};
enum { SHOW_DISTANCE = 1, SHOW_HASH = 2, SHOW_POINT = 4 };
enum geo_order { ORDER_NONE, ORDER_ASC, ORDER_DESC };

struct search {
    struct store_call *call;
    enum geo_command command;
    bool may_store;
    struct value zset;
    struct geo_shape shape;
    double unit; /* metres per distance unit */
    unsigned shows;
    enum geo_order order;
    bool any; /* ANY: stop at the first COUNT members found */
    int64_t count;
    bool has_member, has_point, has_circle, has_box;
    bool stores; /* the members are stored in `to`, not replied */
    bool stores_distance;
    struct iovec to;
};

/* --- Arguments ---------------------------------------------------------------------------------------------------- */

static bool parse_member(struct search *search, struct iovec name)
{
    struct cursor cursor;
    struct zset_member member;
    search->has_member = true;
    if (search->zset.count == 0) {
        return true; /* no such key: go on validating the other arguments */
    }
    if (!zset_find(&search->zset, name, &cursor)) {
        reply_error(search->call, "ERR could not decode requested zset member");
        return false;
    }
    zset_member_read(&member, cursor.element);
    search->shape.center = geo_point_of(member.score);
    return true;
}

static bool parse_length(struct search *search, struct iovec arg, const char *name, double *length)
{
    const bool ok = number_parse_double(arg, length);
    if (!ok) {
        reply_error(search->call, "ERR need numeric %s", name);
    }
    return ok;
}

/* Parses a radius and its unit. */
static bool parse_circle(struct search *search, const struct iovec args[2])
{
    struct geo_shape *shape = &search->shape;
    search->has_circle = true;
    if (!parse_length(search, args[0], "radius", &shape->width)) {
        return false;
    }
    if (shape->width < 0) {
        reply_error(search->call, "ERR radius cannot be negative");
        return false;
    }
    if (!geo_unit_parse(search->call, args[1], &search->unit)) {
        return false;
    }
    shape->width *= search->unit;
    return true;
}

/* Parses a width, a height and their unit. */
static bool parse_box(struct search *search, const struct iovec args[3])
{
    struct geo_shape *shape = &search->shape;
    search->has_box = true;
    shape->is_box = true;
    if (!parse_length(search, args[0], "width", &shape->width) ||
        !parse_length(search, args[1], "height", &shape->height)) {
        return false;
    }
    if (shape->width < 0 || shape->height < 0) {
        reply_error(search->call, "ERR height or width cannot be negative");
        return false;
    }
    if (!geo_unit_parse(search->call, args[2], &search->unit)) {
        return false;
    }
    shape->width *= search->unit;
    shape->height *= search->unit;
    return true;
}

/* Parses the number of vertices and their points, from at most `n_args` arguments. Distances are in metres, from the
 * centroid of the vertices. Returns false if an error has been replied, or the read was cancelled. */
static bool parse_polygon(struct search *search, const struct iovec *args, unsigned n_args)
{
    struct geo_shape *shape = &search->shape;
    struct earth_sum sum = {0};
    int64_t n;
    if (!arg_integer(args[0], &n) || n < INT32_MIN || n > INT32_MAX) {
        reply_error(search->call, "ERR invalid number of vertices");
        return false;
    }
    if (n < 3 || n > (n_args - 1) / 2) {
        reply_error(search->call, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
        return false;
    }
    free(shape->vertices);
    shape->n_vertices = (unsigned)n;
    shape->vertices = must_malloc(shape->n_vertices * sizeof *shape->vertices);
    for (unsigned i = 0; i < shape->n_vertices; i++) {
        if (!geo_point_parse(search->call, &args[1 + 2 * i], &shape->vertices[i]) ||
            !keyspace_should_continue(search->call->store, KEYSPACE_WORK_KEY)) {
            return false;
        }
        earth_sum_add(shape->level, &sum, shape->vertices[i]);
    }
    shape->center = earth_sum_point(shape->level, &sum);
    search->unit = 1;
    return true;
}

static bool parse_count(struct search *search, struct iovec arg)
{
    if (!arg_integer(arg, &search->count)) {
        reply_not_integer(search->call);
        return false;
    }
    if (search->count <= 0) {
        reply_error(search->call, "ERR COUNT must be > 0");
        return false;
    }
    return true;
}

/* Parses an option without arguments. Returns false if `word` is no such option. */
static bool parse_flag(struct search *search, struct iovec word)
{
    search->shows |= arg_is(word, "WITHDIST") ? SHOW_DISTANCE : 0u;
    search->shows |= arg_is(word, "WITHHASH") ? SHOW_HASH : 0u;
    search->shows |= arg_is(word, "WITHCOORD") ? SHOW_POINT : 0u;
    search->any = search->any || arg_is(word, "ANY");
    search->order = arg_is(word, "ASC") ? ORDER_ASC : arg_is(word, "DESC") ? ORDER_DESC : search->order;
    return arg_is(word, "WITHDIST") || arg_is(word, "WITHHASH") || arg_is(word, "WITHCOORD") || arg_is(word, "ANY") ||
           arg_is(word, "ASC") || arg_is(word, "DESC");
}

/* Parses an option that only GEOSEARCH has, and returns its number of arguments. Returns 0 for any other option. An
 * error clears `*ok`. */
static unsigned parse_search_option(struct search *search, unsigned at, bool *ok)
{
    const struct iovec *argv = &search->call->argv[at];
    const unsigned behind = search->call->argc - at - 1;
    const bool has_other = search->has_member || search->has_point || search->has_circle || search->has_box;
    if (search->may_store && arg_is(argv[0], "STOREDIST")) {
        search->stores_distance = true;
        return 1;
    }
    if (behind >= 2 && !has_other && search->call->level >= LEVEL_OPTIONS && arg_is(argv[0], "BYPOLYGON")) {
        *ok = parse_polygon(search, &argv[1], behind);
        return 2 + 2 * search->shape.n_vertices;
    }
    if (search->shape.vertices != NULL) {
        return 0;
    }
    if (behind >= 1 && !search->has_point && arg_is(argv[0], "FROMMEMBER")) {
        *ok = parse_member(search, argv[1]);
        return 2;
    }
    if (behind >= 2 && !search->has_member && arg_is(argv[0], "FROMLONLAT")) {
        search->has_point = true;
        *ok = geo_point_parse(search->call, &argv[1], &search->shape.center);
        return 3;
    }
    if (behind >= 2 && !search->has_box && arg_is(argv[0], "BYRADIUS")) {
        *ok = parse_circle(search, &argv[1]);
        return 3;
    }
    if (behind >= 3 && !search->has_circle && arg_is(argv[0], "BYBOX")) {
        *ok = parse_box(search, &argv[1]);
        return 4;
    }
    return 0;
}

/* Parses STORE or STOREDIST of GEORADIUS. Returns the number of arguments taken, or 0 for any other option. */
static unsigned parse_store_option(struct search *search, unsigned at)
{
    const struct iovec *argv = &search->call->argv[at];
    const bool distance = arg_is(argv[0], "STOREDIST");
    if (!search->may_store || at + 1 == search->call->argc || (!distance && !arg_is(argv[0], "STORE"))) {
        return 0;
    }
    search->stores = true;
    search->to = argv[1];
    search->stores_distance = distance;
    return 2;
}

static bool parse_options(struct search *search, unsigned at)
{
    struct store_call *call = search->call;
    while (at < call->argc) {
        bool ok = true;
        unsigned words = 1;
        if (at + 1 < call->argc && arg_is(call->argv[at], "COUNT")) {
            ok = parse_count(search, call->argv[at + 1]);
            words = 2;
        } else if (!parse_flag(search, call->argv[at])) {
            words =
                search->command == GEO_SEARCH ? parse_search_option(search, at, &ok) : parse_store_option(search, at);
        }
        if (words == 0) {
            reply_syntax_error(call);
        }
        if (words == 0 || !ok) {
            return false;
        }
        at += words;
    }
    return true;
}

/* Checks that the options can be combined. */
static bool check_options(const struct search *search)
{
    struct store_call *call = search->call;
    const bool is_search = search->command == GEO_SEARCH;
    const bool needs_center = is_search && search->shape.vertices == NULL;
    const int name_len = (int)call->argv[0].iov_len;
    const char *name = call->argv[0].iov_base;
    if (search->stores && search->shows != 0) {
        reply_error(call, "ERR %s is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                    is_search ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS");
    } else if (needs_center && !search->has_member && !search->has_point) {
        reply_error(call, "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for %.*s", name_len, name);
    } else if (needs_center && !search->has_circle && !search->has_box) {
        reply_error(call, "ERR exactly one of BYRADIUS and BYBOX can be specified for %.*s", name_len, name);
    } else if (search->any && search->count == 0) {
        reply_error(call, "ERR the ANY argument requires COUNT argument");
    } else {
        return true;
    }
    return false;
}

/* Parses the arguments before the options. Returns the index of the first option, or 0 after replying an error. */
static unsigned parse_begin(struct search *search, unsigned key)
{
    const struct iovec *argv = search->call->argv;
    switch (search->command) {
    case GEO_RADIUS:
        return geo_point_parse(search->call, &argv[2], &search->shape.center) && parse_circle(search, &argv[4]) ? 6 : 0;
    case GEO_BY_MEMBER:
        /* Redis doesn't validate these arguments if there is no such key. */
        return search->zset.count == 0 || (parse_member(search, argv[2]) && parse_circle(search, &argv[3])) ? 5 : 0;
    case GEO_SEARCH:
        break;
    }
    return key + 1;
}

/* --- Searching ---------------------------------------------------------------------------------------------------- */

static bool cells_equal(const struct geo_cell *a, const struct geo_cell *b)
{
    return a->column == b->column && a->row == b->row && a->steps == b->steps;
}

/* Adds the cell's members that lie in the shape to `found`. Returns false if the command must end at once. */
static bool search_cell(const struct search *search, struct geo_cell cell, uint64_t limit, struct found *found)
{
    const struct zset_border border = {.score = (double)geo_cell_score(cell, false)};
    const double end = (double)geo_cell_score(cell, true);
    struct cursor cursor;
    (void)zset_seek(&search->zset, &border, &cursor);
    for (bool more = cursor.element.iov_base != NULL; more && found->n < limit; more = cursor_next(&cursor)) {
        struct zset_member member;
        double distance;
        zset_member_read(&member, cursor.element);
        if (member.score >= end) {
            break;
        }
        if (geo_shape_has(&search->shape, geo_point_of(member.score), &distance) &&
            !found_add(found, &(struct found_member){
                                  .name = member.name,
                                  .score = member.score,
                                  .order = search->order == ORDER_DESC ? -distance : distance,
                              })) {
            return false;
        }
        if (!keyspace_should_continue(search->call->store,
                                      KEYSPACE_WORK_KEY + search->shape.n_vertices * sizeof(struct geo_point))) {
            return false;
        }
    }
    return true;
}

static bool search_cells(const struct search *search, struct found *found)
{
    const uint64_t limit = search->any ? (uint64_t)search->count : UINT64_MAX;
    struct geo_cell cells[GEO_CELLS];
    unsigned last = 0;
    geo_shape_cells(&search->shape, cells);
    for (unsigned i = 0; i < GEO_CELLS && found->n < limit; i++) {
        /* Where the grid wraps around the world, two neighbouring cells may be the same. */
        if (cells[i].steps == 0 || (last > 0 && cells_equal(&cells[i], &cells[last]))) {
            continue;
        }
        if (!search_cell(search, cells[i], limit, found)) {
            return false;
        }
        last = i;
    }
    return true;
}

/* --- Results ------------------------------------------------------------------------------------------------------ */

static void reply_found(const struct search *search, const struct found *found)
{
    struct store_call *call = search->call;
    reply_array(call, found->n);
    for (size_t i = 0; i < found->n && keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT); i++) {
        const struct found_member *member = &found->members[i];
        if (search->shows != 0) {
            reply_array(call, 1 + (size_t)__builtin_popcount(search->shows));
        }
        reply_bulk(call, member->name);
        if (search->shows & SHOW_DISTANCE) {
            geo_reply_distance(call, fabs(member->order) / search->unit);
        }
        if (search->shows & SHOW_HASH) {
            reply_integer(call, (int64_t)member->score);
        }
        if (search->shows & SHOW_POINT) {
            geo_reply_point(call, geo_point_of(member->score));
        }
    }
}

static void finish(const struct search *search, struct found *found)
{
    if (search->zset.count > 0 &&
        (!search_cells(search, found) || (search->order != ORDER_NONE && !found_sort(found, false)))) {
        return;
    }
    if (search->count > 0 && found->n > (uint64_t)search->count) {
        found->n = (size_t)search->count;
    }
    if (!search->stores) {
        reply_found(search, found);
        return;
    }
    for (size_t i = 0; search->stores_distance && i < found->n; i++) {
        found->members[i].score = fabs(found->members[i].order) / search->unit;
    }
    found_store(found, search->to,
                search->command == GEO_SEARCH ? STORE_EVENT_GEOSEARCHSTORE : STORE_EVENT_GEORADIUSSTORE);
}

/* Runs a search in the sorted set argv[`key`]. */
static void run(struct search search, unsigned key)
{
    struct found found;
    search.shape.level = search.call->level;
    if (!collection_read(search.call, search.call->argv[key], KEYSPACE_ZSET, &search.zset)) {
        return;
    }
    const unsigned options = parse_begin(&search, key);
    if (options > 0 && parse_options(&search, options) && check_options(&search)) {
        /* COUNT without ANY returns the nearest members. */
        if (search.count > 0 && search.order == ORDER_NONE && !search.any) {
            search.order = ORDER_ASC;
        }
        found_init(&found, search.call);
        finish(&search, &found);
        found_fini(&found);
    }
    free(search.shape.vertices);
}

void cmd_georadius(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_RADIUS, .may_store = true}, 1);
}

void cmd_georadius_ro(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_RADIUS}, 1);
}

void cmd_georadiusbymember(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_BY_MEMBER, .may_store = true}, 1);
}

void cmd_georadiusbymember_ro(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_BY_MEMBER}, 1);
}

void cmd_geosearch(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_SEARCH}, 1);
}

void cmd_geosearchstore(struct store_call *call)
{
    run((struct search){.call = call, .command = GEO_SEARCH, .may_store = true, .stores = true, .to = call->argv[1]},
        2);
}
