#include "store/commands/sorted/geo_cell.h"

#include <math.h>
#include <stddef.h>

/* Half of the length of the equator on the map, in metres. */
#define MAP_HALF 20037726.37

/* --- Numbers ------------------------------------------------------------------------------------------------------ */

/* Bit i of the value goes to bit 2 i. */
static uint64_t spread(uint64_t value)
{
    value &= UINT32_MAX;
    value = (value | value << 16) & UINT64_C(0x0000ffff0000ffff);
    value = (value | value << 8) & UINT64_C(0x00ff00ff00ff00ff);
    value = (value | value << 4) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    value = (value | value << 2) & UINT64_C(0x3333333333333333);
    return (value | value << 1) & UINT64_C(0x5555555555555555);
}

static uint32_t deinterleave(uint64_t value)
{
    value &= UINT64_C(0x5555555555555555);
    value = (value | value >> 1) & UINT64_C(0x3333333333333333);
    value = (value | value >> 2) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    value = (value | value >> 4) & UINT64_C(0x00ff00ff00ff00ff);
    value = (value | value >> 8) & UINT64_C(0x0000ffff0000ffff);
    return (uint32_t)(value | value >> 16);
}

static uint64_t number_of(struct geo_cell cell)
{
    return spread(cell.row) | spread(cell.column) << 1;
}

uint64_t geo_cell_score(struct geo_cell cell, bool behind)
{
    return (number_of(cell) + behind) << 2 * (GEO_STEPS_MAX - cell.steps);
}

/* --- Places ------------------------------------------------------------------------------------------------------- */

/* The index of the part that holds the value, when [-max, max] is divided into 2^steps parts. */
static uint32_t part_of(double value, double max, unsigned steps)
{
    return (uint32_t)((value - -max) / (max - -max) * (double)(UINT64_C(1) << steps));
}

static double border_of(uint32_t part, double max, unsigned steps)
{
    return -max + (double)part / (double)(UINT64_C(1) << steps) * (max - -max);
}

struct geo_cell geo_cell_at(struct geo_point point, unsigned steps)
{
    return (struct geo_cell){.column = part_of(point.longitude, GEO_LONGITUDE_MAX, steps),
                             .row = part_of(point.latitude, GEO_LATITUDE_MAX, steps),
                             .steps = steps};
}

struct geo_box geo_cell_box(struct geo_cell cell)
{
    return (struct geo_box){.low = {.longitude = border_of(cell.column, GEO_LONGITUDE_MAX, cell.steps),
                                    .latitude = border_of(cell.row, GEO_LATITUDE_MAX, cell.steps)},
                            .high = {.longitude = border_of(cell.column + 1, GEO_LONGITUDE_MAX, cell.steps),
                                     .latitude = border_of(cell.row + 1, GEO_LATITUDE_MAX, cell.steps)}};
}

struct geo_cell geo_cell_move(struct geo_cell cell, int east, int north)
{
    const uint32_t mask = (UINT32_C(1) << cell.steps) - 1;
    /* The very corner of the map is a cell of its own, after the last one. */
    cell.column = east == 0 ? cell.column : (cell.column + (uint32_t)east) & mask;
    cell.row = north == 0 ? cell.row : (cell.row + (uint32_t)north) & mask;
    return cell;
}

double geo_score(struct geo_point point)
{
    return (double)geo_cell_score(geo_cell_at(point, GEO_STEPS_MAX), false);
}

static double middle(double low, double high, double max)
{
    const double value = (low + high) / 2;
    return value > max ? max : value < -max ? -max : value;
}

struct geo_point geo_point_of(double score)
{
    /* A member that GEOADD did not add may have any score. */
    const uint64_t number = fabs(score) < 0x1p62 ? (uint64_t)(int64_t)score : 0;
    const struct geo_box box = geo_cell_box(
        (struct geo_cell){.column = deinterleave(number >> 1), .row = deinterleave(number), .steps = GEO_STEPS_MAX});
    return (struct geo_point){.longitude = middle(box.low.longitude, box.high.longitude, GEO_LONGITUDE_MAX),
                              .latitude = middle(box.low.latitude, box.high.latitude, GEO_LATITUDE_MAX)};
}

uint64_t geo_standard_number(struct geo_point point)
{
    return number_of((struct geo_cell){.column = part_of(point.longitude, 180, GEO_STEPS_MAX),
                                       .row = part_of(point.latitude, 90, GEO_STEPS_MAX)});
}

/* --- Shapes ------------------------------------------------------------------------------------------------------- */

/* How often the world may be halved so that a cell and its neighbours still hold a circle. */
static unsigned steps_for(double radius, double latitude)
{
    int steps = 1;
    if (radius == 0) {
        return GEO_STEPS_MAX;
    }
    while (radius < MAP_HALF) {
        radius *= 2;
        steps++;
    }
    steps -= 2;
    /* Towards the poles cells get narrower. */
    steps -= (fabs(latitude) > 66) + (fabs(latitude) > 80);
    return steps < 1 ? 1 : steps > (int)GEO_STEPS_MAX ? GEO_STEPS_MAX : (unsigned)steps;
}

static struct geo_box shape_box(const struct geo_shape *shape)
{
    const struct geo_point center = shape->center;
    const double height = shape->is_box ? shape->height / 2 : shape->width;
    const double width = shape->is_box ? shape->width / 2 : shape->width;
    const double north = earth_degrees(height / EARTH_RADIUS_M);
    /* Degrees of longitude are shorter on the side nearer to the pole, so the shape has more of them there. */
    const double side = center.latitude < 0 ? center.latitude - north : center.latitude + north;
    const double east = earth_degrees(width / EARTH_RADIUS_M / earth_cosine(shape->level, earth_radians(side)));
    return (struct geo_box){.low = {.longitude = center.longitude - east, .latitude = center.latitude - north},
                            .high = {.longitude = center.longitude + east, .latitude = center.latitude + north}};
}

/* True if this cell and its neighbours cover the box. */
static bool neighbours_cover(struct geo_cell cell, const struct geo_box *box)
{
    return geo_cell_box(geo_cell_move(cell, 0, 1)).high.latitude >= box->high.latitude &&
           geo_cell_box(geo_cell_move(cell, 0, -1)).low.latitude <= box->low.latitude &&
           geo_cell_box(geo_cell_move(cell, 1, 0)).high.longitude >= box->high.longitude &&
           geo_cell_box(geo_cell_move(cell, -1, 0)).low.longitude <= box->low.longitude;
}

/* Finds the smallest cells of which a block of three by three holds all vertices. */
static void polygon_cells(const struct geo_shape *shape, struct geo_cell cells[GEO_CELLS])
{
    struct geo_box box = {shape->vertices[0], shape->vertices[0]};
    for (unsigned i = 1; i < shape->n_vertices; i++) {
        const struct geo_point vertex = shape->vertices[i];
        box.low =
            (struct geo_point){fmin(box.low.longitude, vertex.longitude), fmin(box.low.latitude, vertex.latitude)};
        box.high =
            (struct geo_point){fmax(box.high.longitude, vertex.longitude), fmax(box.high.latitude, vertex.latitude)};
    }
    struct geo_cell low, high;
    unsigned steps = GEO_STEPS_MAX;
    do {
        low = geo_cell_at(box.low, steps);
        high = geo_cell_at(box.high, steps--);
    } while (high.column - low.column > 2 || high.row - low.row > 2);
    for (unsigned i = 0; i < GEO_CELLS; i++) {
        const struct geo_cell cell = {.column = low.column + i % 3, .row = low.row + i / 3, .steps = low.steps};
        cells[i] = cell.column <= high.column && cell.row <= high.row ? cell : (struct geo_cell){0};
    }
}

static void cells_around_center(const struct geo_shape *shape, struct geo_cell cells[GEO_CELLS])
{
    static const struct {
        int east, north;
    } moves[GEO_CELLS] = {{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
    const struct geo_box box = shape_box(shape);
    const double w = shape->width / 2, h = shape->height / 2;
    unsigned steps = steps_for(shape->is_box ? sqrt(w * w + h * h) : shape->width, shape->center.latitude);
    struct geo_cell cell = geo_cell_at(shape->center, steps);
    if (steps > 1 && !neighbours_cover(cell, &box)) {
        cell = geo_cell_at(shape->center, --steps);
    }
    const struct geo_box own = geo_cell_box(cell);
    for (unsigned i = 0; i < GEO_CELLS; i++) {
        const int east = moves[i].east, north = moves[i].north;
        const bool useless = steps > 1 && ((north < 0 && own.low.latitude < box.low.latitude) ||
                                           (north > 0 && own.high.latitude > box.high.latitude) ||
                                           (east < 0 && own.low.longitude < box.low.longitude) ||
                                           (east > 0 && own.high.longitude > box.high.longitude));
        cells[i] = useless ? (struct geo_cell){0} : geo_cell_move(cell, east, north);
    }
}

void geo_shape_cells(const struct geo_shape *shape, struct geo_cell cells[GEO_CELLS])
{
    (shape->vertices != NULL ? polygon_cells : cells_around_center)(shape, cells);
}

/* The even-odd rule: the point is inside if a ray from it to the east crosses an odd number of edges. */
static bool polygon_has(const struct geo_shape *shape, struct geo_point point)
{
    struct geo_point from = shape->vertices[shape->n_vertices - 1];
    unsigned crossed = 0;
    for (unsigned i = 0; i < shape->n_vertices; i++) {
        const struct geo_point to = shape->vertices[i];
        if ((from.latitude > point.latitude) != (to.latitude > point.latitude)) {
            const double part = (point.latitude - to.latitude) / (from.latitude - to.latitude);
            crossed += point.longitude < to.longitude + part * (from.longitude - to.longitude);
        }
        from = to;
    }
    return crossed % 2 == 1;
}

bool geo_shape_has(const struct geo_shape *shape, struct geo_point point, double *distance)
{
    const struct geo_point center = shape->center;
    if (shape->vertices != NULL) {
        const bool inside = polygon_has(shape, point);
        *distance = inside ? earth_distance(shape->level, center, point) : 0;
        return inside;
    }
    if (!shape->is_box) {
        *distance = earth_distance(shape->level, center, point);
        return *distance <= shape->width;
    }
    const struct geo_point beside = {.longitude = center.longitude, .latitude = point.latitude};
    if (earth_distance_north(point.latitude, center.latitude) > shape->height / 2 ||
        earth_distance(shape->level, point, beside) > shape->width / 2) {
        return false;
    }
    *distance = earth_distance(shape->level, center, point);
    return true;
}
