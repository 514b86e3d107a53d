/* Inside continuity/: helpers that set `message` of struct continuity. */
#ifndef LOCKSTEP_LOCKSTEP_CONTINUITY_INTERNAL_H
#define LOCKSTEP_LOCKSTEP_CONTINUITY_INTERNAL_H

#include "cmd/lockstep/continuity/continuity.h"

/* Returns `verdict`. */
enum continuity_result continuity_say(struct continuity *stored, enum continuity_result verdict, const char *format,
                                      ...) __attribute__((format(printf, 3, 4)));
/* `evidence` is "", or a clause that begins with a comma. */
enum continuity_result continuity_adopt(struct continuity *stored, const char *evidence);

#endif
