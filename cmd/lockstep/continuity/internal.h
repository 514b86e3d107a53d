/* Inside continuity/: helpers that set `message` of struct continuity. */
#ifndef LOCKSTEP_LOCKSTEP_CONTINUITY_INTERNAL_H
#define LOCKSTEP_LOCKSTEP_CONTINUITY_INTERNAL_H

#include "cmd/lockstep/continuity/continuity.h"

/* Formats the message, and returns `verdict`. */
enum continuity_result continuity_say(struct continuity *stored, enum continuity_result verdict, const char *format,
                                      ...) __attribute__((format(printf, 3, 4)));
/* Writes the message for CONTINUITY_ADOPTED, and returns that. `evidence` is "", or a clause starting with a comma. */
enum continuity_result continuity_adopt(struct continuity *stored, const char *evidence);

#endif
