/* Inside store/: helpers that the geospatial commands share. */
#ifndef LOCKSTEP_STORE_COMMANDS_SORTED_GEO_H
#define LOCKSTEP_STORE_COMMANDS_SORTED_GEO_H

#include "store/commands/call.h"
#include "store/commands/sorted/geo_earth.h"

/* These parse a longitude and latitude, and a unit's length in metres. They return false after an error reply. */
bool geo_point_parse(struct store_call *call, const struct iovec args[2], struct geo_point *point);
bool geo_unit_parse(struct store_call *call, struct iovec arg, double *metres);
/* Replies an array of longitude and latitude. */
void geo_reply_point(struct store_call *call, struct geo_point point);
/* Replies a distance with four decimal places. */
void geo_reply_distance(struct store_call *call, double distance);

#endif
