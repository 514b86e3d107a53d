/* Inside store/: the grid of geographic sets. The world is halved up to 26 times in both directions. A cell's number
 * has the bits of its row and its column in turn; near cells mostly have near numbers. A member's score is the number
 * of its smallest cell, as in Redis. Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_SORTED_GEO_CELL_H
#define LOCKSTEP_STORE_COMMANDS_SORTED_GEO_CELL_H

#include <stdbool.h>
#include <stdint.h>

#include "store/commands/sorted/geo_earth.h"

#define GEO_STEPS_MAX 26u
#define GEO_LONGITUDE_MAX 180.0
/* Where a square map of the world ends. */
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
/* So many cells further east and north, around the world if need be. */
struct geo_cell geo_cell_move(struct geo_cell cell, int east, int north);
/* The scores of the members in a cell: from here on, below that of the next number. */
uint64_t geo_cell_score(struct geo_cell cell, bool behind);

double geo_score(struct geo_point point);
/* The middle of the smallest cell. */
struct geo_point geo_point_of(double score);
/* The number of the smallest cell of a map that reaches to the poles, as other programs use it. */
uint64_t geo_standard_number(struct geo_point point);

/* What is searched for: a polygon, a box, or else a circle with the radius `width`. In metres. */
struct geo_shape {
    struct geo_point center;
    bool is_box;
    double width, height;
    struct geo_point *vertices; /* of a polygon, whose edges are straight in longitude and latitude; NULL: none */
    unsigned n_vertices;
    unsigned level; /* for geo_earth.h */
};
/* The cells that may have members in the shape. Those of a circle or box are in the order in which Redis searches. */
#define GEO_CELLS 9u
void geo_shape_cells(const struct geo_shape *shape, struct geo_cell cells[GEO_CELLS]);
/* Is the point in the shape? Gives its distance from the center. */
bool geo_shape_has(const struct geo_shape *shape, struct geo_point point, double *distance);

#endif
