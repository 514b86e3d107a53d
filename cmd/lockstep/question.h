/* Reads the operator's answer to a question from standard input. The caller has printed the question to `out`. */
#ifndef LOCKSTEP_LOCKSTEP_QUESTION_H
#define LOCKSTEP_LOCKSTEP_QUESTION_H

#include <stdbool.h>
#include <stdio.h>

/* For a question that ends with "[y/N]". Accepts "y" and "yes" in either case. */
bool question_is_agreed(FILE *out);
/* For a step that loses data. Accepts only a line "yes". */
bool question_is_confirmed(FILE *out);

#endif
