#include "cmd/lockstep/help_text.h"

#include <stdio.h>
#include <string.h>

#include "cmd/common/spelling.h"

#define ACTIONS_MAX 32u

void help_text_word(const char *text, int index, char word[HELP_TEXT_WORD_BYTES])
{
    size_t len = 0;

    for (; *text != '\0' && *text != '\n' && strncmp(text, "  ", 2) != 0 && len + 1 < HELP_TEXT_WORD_BYTES; text++) {
        if (strncmp(text, " [OPTION]...", 12) == 0) {
            text += 11;
        } else if (strncmp(text, " | ", 3) == 0) {
            word[len++] = '|';
            text += 2;
        } else if (strncmp(text, "...", 3) == 0 || (*text == ' ' && index-- == 0)) {
            index = 0;
            break;
        } else if (*text == ' ') {
            len = 0;
        } else if (strchr("[],", *text) == NULL) {
            word[len++] = *text;
        }
    }
    word[index == 0 ? len : 0] = '\0';
}

const char *help_text_next_item(const char *at)
{
    while (at != NULL && (at = strchr(at, '\n')) != NULL && *++at == ' ') {
        if (at[1] == ' ' && at[2] != ' ') {
            return at + 2;
        }
    }
    return NULL;
}

void help_text_suggest_action(const char *usage, const char *word)
{
    char names[ACTIONS_MAX][HELP_TEXT_WORD_BYTES];
    struct spelling spelling = spelling_of(word, strlen(word));
    const char *item = help_text_next_item(strstr(usage, HELP_TEXT_ACTIONS));

    for (unsigned i = 0; item != NULL && i < ACTIONS_MAX; i++, item = help_text_next_item(item)) {
        help_text_word(item, 0, names[i]);
        spelling_compare(&spelling, names[i]);
    }
    if (spelling.nearest != NULL && strcmp(spelling.nearest, word) != 0) {
        fprintf(stderr, "Did you mean `%s`?\n", spelling.nearest);
    }
}
