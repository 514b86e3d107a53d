/* Inside store/: the grid of geospatial sets. The world is halved up to 26 times in both directions. A cell's number
 * (geohash) interleaves the bits of its row and column; near cells mostly have near numbers. A member's score is the
 * number of its smallest cell, as in Redis. Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_SORTED_GEO_CELL_H
#define LOCKSTEP_STORE_COMMANDS_SORTED_GEO_CELL_H

#include <stdbool.h>
#include <stdint.h>

#include "store/commands/sorted/geo_earth.h"

#define GEO_STEPS_MAX 26u
#define GEO_LONGITUDE_MAX 180.0
/* The latitude at which the square Web Mercator map ends. */
#define GEO_LATITUDE_MAX 85.05112878

struct geo_cell {
    uint32_t column, row;
    unsigned steps; /* 0: no cell */
};
struct geo_box {
    struct geo_point low, high;
};

struct geo_cell geo_cell_at(struct geo_point point, unsigned steps);
struct geo_box geo_cell_box(struct geo_cell cell);
/* Returns the cell that is `east` and `north` cells away, wrapping around the world if need be. */
struct geo_cell geo_cell_move(struct geo_cell cell, int east, int north);
/* Returns the lowest score of a member in the cell or, if `behind` is true, the exclusive upper bound of the scores. */
uint64_t geo_cell_score(struct geo_cell cell, bool behind);

double geo_score(struct geo_point point);
/* Decodes a score to the center of its cell. */
struct geo_point geo_point_of(double score);
/* Returns the standard geohash of the point, whose grid reaches to the poles, as other programs use it. */
uint64_t geo_standard_number(struct geo_point point);

/* The area of a search: a polygon, a box, or else a circle with the radius `width`. Lengths are in metres. */
struct geo_shape {
    struct geo_point center;
    bool is_box;
    double width, height;
    struct geo_point *vertices; /* NULL unless it is a polygon; edges are straight in longitude and latitude */
    unsigned n_vertices;
    unsigned level; /* the feature level, which geo_earth.h needs */
};
/* Lists the cells that may have members in the shape; for a circle or box, in the order in which Redis searches. */
#define GEO_CELLS 9u
void geo_shape_cells(const struct geo_shape *shape, struct geo_cell cells[GEO_CELLS]);
/* True if the point is in the shape. Sets `distance` to its distance from the center. */
bool geo_shape_has(const struct geo_shape *shape, struct geo_point point, double *distance);

#endif
