/* A node's metrics in the text format of Prometheus. Metrics that redis_exporter also has keep its names, so that
 * dashboards made for Redis work. Loop thread only. */
#ifndef LOCKSTEP_LOCKSTEPD_HEALTH_PROMETHEUS_H
#define LOCKSTEP_LOCKSTEPD_HEALTH_PROMETHEUS_H

#include "net/resp.h"

struct sessions;

void prometheus_write(struct sessions *sessions, struct resp_buffer *out);

#endif
