package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lockstep/jepsen/history"
	"lockstep/jepsen/nemesis"
	"lockstep/jepsen/report"
	"lockstep/jepsen/workload"
)

func TestCellsHaveEveryWorkloadAndEveryFault(t *testing.T) {
	seen := ","
	for _, c := range cellRuns(runConfig{}) {
		w, command := workload.Find(c.workload), c.command()
		selected, err := nemesis.Select(c.nemesis)
		if err == nil {
			err = c.checkShards(w, selected)
		}
		if err == nil {
			_, _, err = c.places(w, selected)
		}
		if err != nil || c.command() != command {
			t.Errorf("%s: %v", command, err)
		}
		for _, result := range w.Instance(0, c.shards > 0).Check(&history.History{}) {
			if result.Claim() == "" {
				t.Errorf("the checker %s names no property", result.Checker)
			}
		}
		seen += c.workload + "," + c.nemesis + ","
	}
	for _, w := range workload.All() {
		if !strings.Contains(seen, ","+w.Name+",") {
			t.Errorf("no cell has the workload %s", w.Name)
		}
	}
	for _, fault := range nemesis.All() {
		if !strings.Contains(seen, ","+fault.Name+",") {
			t.Errorf("no cell has the fault %s", fault.Name)
		}
	}
}

func TestCellsAreChosenByNumber(t *testing.T) {
	runs := cellRuns(runConfig{})
	if some, err := ofCells(runs, "1,4-5"); err != nil || len(some) != 3 || some[0] != runs[0] || some[2] != runs[4] {
		t.Errorf("%v, %v", some, err)
	}
	for _, list := range []string{"0", "999", "x", "3-2", "1,"} {
		if _, err := ofCells(runs, list); err == nil {
			t.Errorf("%q was accepted", list)
		}
	}
}

// published writes the results of the first three cells for the build "new" into a page, and returns the page.
func published(t *testing.T, stored ...*report.Run) (string, error) {
	page, dir := filepath.Join(t.TempDir(), "README.md"), t.TempDir()
	for path, text := range map[string]string{filepath.Join(dir, plotName): "<svg/>",
		page: "above\n" + resultsBegin + "outdated\n" + resultsEnd + "below\n"} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range stored {
		r.Dir = dir
	}
	err := writeResults(page, cellRuns(runConfig{})[:3], stored, report.Build{SHA256: "new"})
	data, _ := os.ReadFile(page)
	return string(data), err
}

func attempt(cell int, verdict report.Verdict, builds ...string) *report.Run {
	r := &report.Run{Command: cellRuns(runConfig{})[cell-1].command(), Verdict: verdict}
	for _, build := range builds {
		r.Setup.Builds = append(r.Setup.Builds, report.Build{SHA256: build})
	}
	return r
}

func TestResultsHideNoFailureOfTheirBuild(t *testing.T) {
	page, err := published(t, attempt(1, report.Violation, "old"), attempt(1, report.Green, "new"),
		attempt(2, report.Violation, "new"), attempt(2, report.Green, "new"),
		attempt(3, report.Rejected, "new"), attempt(3, report.Green, "old"))
	for _, wanted := range []string{"above\n", "below\n", "1 of 3 cells", "| green |", "| VIOLATION, then green |", "| rejected |",
		"SHA-256 new"} {
		if err != nil || !strings.Contains(page, wanted) || strings.Contains(page, "outdated") || strings.Contains(page, "SHA-256 old") {
			t.Fatalf("%q: %v\n%s", wanted, err, page)
		}
	}
}

func TestResultsOfSeveralBuildsAreRefused(t *testing.T) {
	for _, builds := range [][]string{{"old"}, {"new", "old"}} {
		page, err := published(t, attempt(1, report.Green, "new"), attempt(2, report.Green, builds...))
		if err == nil || !strings.Contains(err.Error(), "cells 2,3 ") || !strings.Contains(page, "outdated") {
			t.Errorf("%v: %v\n%s", builds, err, page)
		}
	}
}
