/* Geographic commands on single members. They are members of sorted sets, whose scores are cells of a grid
 * (geo_cell.h). */
#include "store/commands/sorted/geo.h"

#include <stdio.h>
#include <stdlib.h>

#include "store/commands/collections/collection.h"
#include "store/commands/sorted/geo_cell.h"
#include "store/commands/number.h"
#include "store/entry/allocate.h"
#include "store/value/zset.h"

bool geo_point_parse(struct store_call *call, const struct iovec args[2], struct geo_point *point)
{
    if (!number_parse_double(args[0], &point->longitude) || !number_parse_double(args[1], &point->latitude)) {
        reply_error(call, "ERR value is not a valid float");
        return false;
    }
    if (point->longitude < -GEO_LONGITUDE_MAX || point->longitude > GEO_LONGITUDE_MAX ||
        point->latitude < -GEO_LATITUDE_MAX || point->latitude > GEO_LATITUDE_MAX) {
        reply_error(call, "ERR invalid longitude,latitude pair %f,%f", point->longitude, point->latitude);
        return false;
    }
    return true;
}

bool geo_unit_parse(struct store_call *call, struct iovec arg, double *metres)
{
    static const struct {
        const char *name;
        double metres;
    } units[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (arg_is(arg, units[i].name)) {
            *metres = units[i].metres;
            return true;
        }
    }
    reply_error(call, "ERR unsupported unit provided. please use M, KM, FT, MI");
    return false;
}

void geo_reply_point(struct store_call *call, struct geo_point point)
{
    const double values[] = {point.longitude, point.latitude};
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_array(call, 2);
    for (unsigned i = 0; i < 2; i++) {
        reply_bulk(call, (struct iovec){text, number_format_real(values[i], text)});
    }
}

void geo_reply_distance(struct store_call *call, double distance)
{
    char text[64];
    const int len = snprintf(text, sizeof text, "%.4f", distance);
    reply_bulk(call, (struct iovec){text, (size_t)len});
}

/* --- GEOADD ------------------------------------------------------------------------------------------------------- */

/* Executes GEOADD as a ZADD, which gets the arguments before `first`, and then scores and members. */
static void add_as_zadd(struct store_call *call, unsigned first)
{
    const unsigned n = (call->argc - first) / 3;
    const size_t bytes = (first + 2 * n) * sizeof(struct iovec) + n * NUMBER_INTEGER_BYTES_MAX;
    struct iovec *argv = must_malloc(bytes);
    struct store_call zadd = *call;
    char *text = (char *)(argv + first + 2 * n);
    for (unsigned i = 0; i < first; i++) {
        argv[i] = call->argv[i];
    }
    for (unsigned i = 0; i < n; i++) {
        struct geo_point point;
        if (!geo_point_parse(call, &call->argv[first + 3 * i], &point)) {
            free(argv);
            return;
        }
        argv[first + 2 * i] = (struct iovec){text, number_format_integer((int64_t)geo_score(point), text)};
        argv[first + 2 * i + 1] = call->argv[first + 3 * i + 2];
        text += NUMBER_INTEGER_BYTES_MAX;
        (void)keyspace_should_continue(call->store, KEYSPACE_WORK_ELEMENT);
    }
    zadd.command = store_command_find("zadd", 4);
    zadd.argv = argv;
    zadd.argc = first + 2 * n;
    zadd.command->exec(&zadd);
    call->has_failed = zadd.has_failed;
    free(argv);
}

void cmd_geoadd(struct store_call *call)
{
    unsigned first = 2;
    bool nx = false, xx = false;
    for (; first < call->argc; first++) {
        const struct iovec option = call->argv[first];
        nx = nx || arg_is(option, "NX");
        xx = xx || arg_is(option, "XX");
        if (!arg_is(option, "NX") && !arg_is(option, "XX") && !arg_is(option, "CH")) {
            break;
        }
    }
    if ((call->argc - first) % 3 != 0 || (nx && xx)) {
        reply_syntax_error(call);
        return;
    }
    add_as_zadd(call, first);
}

/* --- Reading ------------------------------------------------------------------------------------------------------ */

static bool find_point(const struct value *zset, struct iovec name, struct geo_point *point)
{
    struct cursor cursor;
    struct zset_member member;
    if (!zset_find(zset, name, &cursor)) {
        return false;
    }
    zset_member_read(&member, cursor.element);
    *point = geo_point_of(member.score);
    return true;
}

/* Replies something for the point of each member that the command names. */
static void reply_points(struct store_call *call, void (*reply)(struct store_call *call, struct geo_point point),
                         void (*reply_none)(struct store_call *call))
{
    struct value zset;
    struct geo_point point;
    if (!collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    reply_array(call, call->argc - 2);
    for (unsigned i = 2; i < call->argc && keyspace_should_continue(call->store, KEYSPACE_WORK_KEY); i++) {
        if (find_point(&zset, call->argv[i], &point)) {
            reply(call, point);
        } else {
            reply_none(call);
        }
    }
}

void cmd_geopos(struct store_call *call)
{
    reply_points(call, geo_reply_point, reply_null_array);
}

/* Replies a standard geohash, which has 55 bits in 11 letters. A score has only 52, so the last letter is "0". */
static void reply_standard_hash(struct store_call *call, struct geo_point point)
{
    static const char letters[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    const uint64_t number = geo_standard_number(point);
    char text[11];
    for (unsigned i = 0; i < 10; i++) {
        text[i] = letters[number >> (47 - 5 * i) & 31];
    }
    text[10] = '0';
    reply_bulk(call, (struct iovec){text, sizeof text});
}

void cmd_geohash(struct store_call *call)
{
    reply_points(call, reply_standard_hash, reply_null);
}

void cmd_geodist(struct store_call *call)
{
    struct value zset;
    struct geo_point a, b;
    double unit = 1;
    if (call->argc > 5) {
        reply_syntax_error(call);
        return;
    }
    if ((call->argc == 5 && !geo_unit_parse(call, call->argv[4], &unit)) ||
        !collection_read(call, call->argv[1], KEYSPACE_ZSET, &zset)) {
        return;
    }
    if (find_point(&zset, call->argv[2], &a) && find_point(&zset, call->argv[3], &b)) {
        geo_reply_distance(call, earth_distance(call->level, a, b) / unit);
    } else {
        reply_null(call);
    }
}
