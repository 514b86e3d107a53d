/* Inside store/: distances on a sphere as large as the earth, for geospatial commands. All replicas must find the same
 * members and distances, but the C library's sine depends on the processor. So the functions here are our own. Except
 * in rare cases, they return the double nearest to the true result. `level` is as in store/commands/real.h. Pure. */
#ifndef LOCKSTEP_STORE_COMMANDS_SORTED_GEO_EARTH_H
#define LOCKSTEP_STORE_COMMANDS_SORTED_GEO_EARTH_H

#define EARTH_RADIUS_M 6372797.560856

/* Both coordinates are in degrees. */
struct geo_point {
    double longitude, latitude;
};

double earth_radians(double degrees);
double earth_degrees(double radians);
/* `angle` is in radians. */
double earth_cosine(unsigned level, double angle);
/* Returns the distance in metres, by the haversine formula. */
double earth_distance(unsigned level, struct geo_point a, struct geo_point b);
/* A sum of unit vectors from the center of the earth. A zeroed struct is the empty sum. */
struct earth_sum {
    double x, y, z;
};
void earth_sum_add(unsigned level, struct earth_sum *sum, struct geo_point point);
/* Returns the centroid of the points that were added to the sum. */
struct geo_point earth_sum_point(unsigned level, const struct earth_sum *sum);
/* Returns the distance between two latitudes along a meridian, in metres. */
double earth_distance_north(double latitude_a, double latitude_b);

#endif
