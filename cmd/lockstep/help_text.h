/* Reads the help texts of commands, so that completion and suggestions need no lists of their own. A block has a
 * heading, and items that are indented by two blanks. Each item begins with a synopsis. Owns nothing. Any thread. */
#ifndef LOCKSTEP_LOCKSTEP_HELP_TEXT_H
#define LOCKSTEP_LOCKSTEP_HELP_TEXT_H

#define HELP_TEXT_WORD_BYTES 160u
#define HELP_TEXT_ACTIONS "Actions:\n" /* the heading of the block that lists a command's actions */

/* Copies word `index` of the synopsis that `text` begins with, without brackets. Two blanks end a synopsis, and its
 * last word repeats if it ends with "...". */
void help_text_word(const char *text, int index, char word[HELP_TEXT_WORD_BYTES]);

/* Returns the next item of the block that `at` is in, or NULL if there is none or `at` is NULL. */
const char *help_text_next_item(const char *at);

/* Prints "Did you mean" to standard error if `word` is none of the actions in `usage`, but similar to one. */
void help_text_suggest_action(const char *usage, const char *word);

#endif
