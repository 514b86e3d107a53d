package controller

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

// parsePassword drops line breaks and lines of blanks, as the nodes do. It refuses a byte order mark, except in the
// current password, which clients may be using with it.
func parsePassword(saved, current string) (string, error) {
	lines := strings.FieldsFunc(saved, func(c rune) bool { return c == '\r' || c == '\n' })
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	switch {
	case strings.Contains(saved, "\x00") || !utf8.ValidString(saved):
		return "", errors.New("must hold one line of text in UTF-8, not in UTF-16 or another encoding")
	case len(lines) != 1:
		return "", errors.New("must hold one line of text")
	case strings.HasPrefix(lines[0], "\ufeff") && lines[0] != current:
		return "", errors.New("begins with a byte order mark: save it as UTF-8 without BOM")
	}
	return lines[0], nil
}
