package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"lockstep/jepsen/history"
	"lockstep/jepsen/workload"
)

func TestOnlyExitCodeZeroOfAdyaPasses(t *testing.T) {
	h := &history.History{Ops: []history.Op{{F: "write", Arg: 1, Outcome: history.OK}}}
	for code, wanted := range []struct{ violations, undecided int }{{0, 0}, {1, 0}, {0, 1}, {0, 1}} {
		dir := t.TempDir()
		program := filepath.Join(dir, "adya")
		if err := os.WriteFile(program, []byte(fmt.Sprintf("#!/bin/sh\nexit %d\n", code)), 0o755); err != nil {
			t.Fatal(err)
		}
		if r := checkWithAdya(program, "rw-register", h, dir); len(r.Violations) != wanted.violations ||
			len(r.Undecided) != wanted.undecided || r.Claim() == "" {
			t.Errorf("exit code %d: %+v", code, r)
		}
	}
	if dir := t.TempDir(); checkWithAdya(filepath.Join(dir, "missing"), "list-append", h, dir).Good() {
		t.Error("a missing program has passed a history")
	}
	for name := range adyaModels {
		if workload.Find(name) == nil {
			t.Errorf("there is no workload %s", name)
		}
	}
}

func TestAdyaGetsAllOperationsOfAKeyInOnePart(t *testing.T) {
	h := &history.History{}
	for i := 0; i < 3*adyaPartOps; i++ {
		h.Add(history.Op{Key: i % 101, Outcome: history.OK})
	}
	partOf, count := map[int]*history.History{}, 0
	parts := adyaParts("rw-register", h)
	for _, part := range parts {
		for _, op := range part.Ops {
			if partOf[op.Key] != nil && partOf[op.Key] != part {
				t.Fatalf("key %d is in two parts", op.Key)
			}
			partOf[op.Key] = part
			count++
		}
	}
	if len(parts) < 3 || count != len(h.Ops) || len(adyaParts("list-append", h)) != 1 {
		t.Errorf("%d parts with %d operations", len(parts), count)
	}
}
