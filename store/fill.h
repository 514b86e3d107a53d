/* GETFILL: after a cache miss, one client loads (*fills*) the value while the others wait. The store never blocks. Its
 * owner first probes with STORE_FILL_PROBE, a read with GETFILL's arguments, and logs the GETFILL only if no client is
 * filling the key yet. So a hit costs no more than a GET, and waiting clients write nothing to the log. */
#ifndef LOCKSTEP_STORE_FILL_H
#define LOCKSTEP_STORE_FILL_H

#define STORE_FILL_PROBE "lockstep.getfill"

/* The probe replies with the value or nil, and with one of these codes or the ms left of another client's lease. */
#define STORE_FILL_NOT_NEEDED 0 /* the value is good */
#define STORE_FILL_FREE (-1)    /* the value is absent or expires soon, and nobody fills the key */

#endif
