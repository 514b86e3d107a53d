package controller

import (
	"strings"
	"testing"
)

func TestPasswordsAreReadAsPeopleSaveThem(t *testing.T) {
	const marked = "\ufeffold"
	for saved, want := range map[string]string{"a b": "a b", "a\r\n": "a", " \na\n\t\n": "a", "a \n": "a ", marked + "\n": marked} {
		if got, err := parsePassword(saved); got != want || err != nil {
			t.Errorf("%q: got %q, %v", saved, got, err)
		}
	}
	for saved, cause := range map[string]string{"\xff\xfea\x00": "UTF-16", " \n": "one line", "a\nb": "one line"} {
		if _, err := parsePassword(saved); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v", saved, err)
		}
	}
}
