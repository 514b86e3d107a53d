package controller

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

// parsePassword drops line breaks and lines of blanks, as the nodes do. A byte order mark stays, since clients may
// read the same Secret; the nodes warn of it.
func parsePassword(saved string) (string, error) {
	lines := strings.FieldsFunc(saved, func(c rune) bool { return c == '\r' || c == '\n' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case strings.Contains(saved, "\x00") || !utf8.ValidString(saved):
		return "", errors.New("must hold one line of text in UTF-8, not in UTF-16 or another encoding")
	case len(lines) != 1:
		return "", errors.New("must hold one line of text")
	}
	return lines[0], nil
}
