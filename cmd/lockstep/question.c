#include "cmd/lockstep/question.h"

#include <string.h>
#include <strings.h>
#include <unistd.h>

bool question_is_agreed(FILE *out)
{
    char answer[16] = "";

    (void)fflush(out);
    if (fgets(answer, sizeof answer, stdin) == NULL || isatty(STDIN_FILENO) != 1) {
        fputc('\n', out); /* no terminal has echoed a newline */
    }
    answer[strcspn(answer, "\r\n")] = '\0';
    return strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0;
}

bool question_is_confirmed(FILE *out)
{
    char line[8];

    (void)fflush(out);
    return fgets(line, sizeof line, stdin) != NULL && strcmp(line, "yes\n") == 0;
}
