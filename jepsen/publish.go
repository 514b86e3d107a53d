package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"lockstep/jepsen/history"
	"lockstep/jepsen/report"
)

const (
	resultsBegin = "<!-- Written by ./dev jepsen publish. -->\n"
	resultsEnd   = "<!-- End of the results. -->\n"
	plotName     = "latency.svg"
)

// publish runs the listed cells, and writes the page if --results then holds a run of every cell with this build.
func publish(ctx context.Context, base runConfig, list, page string, resume bool) int {
	runs := cellRuns(base)
	chosen, err := ofCells(runs, list)
	if err == nil {
		err = checkPublishing(base, page)
	}
	var build report.Build
	if err == nil {
		build, err = report.Identify(base.binary)
	}
	var earlier []*report.Run
	if err == nil && resume {
		earlier, err = report.ReadAll(base.results)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 2
	}
	isGreen := matrix(ctx, chosen, finished(ofBuild(earlier, build)), 0)
	stored, err := report.ReadAll(base.results)
	if err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = writeResults(page, runs, stored, build)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: %s was not written: %v\n", page, err)
		return 1
	}
	fmt.Println("wrote", page)
	if !isGreen {
		return 1
	}
	return 0
}

func checkPublishing(base runConfig, page string) error {
	if base.binary2 != "" {
		return fmt.Errorf("the published results are those of one build: leave out --binary2")
	}
	if _, err := exec.LookPath(base.adya); err != nil {
		return fmt.Errorf("publish needs the checker adya: name it with --adya, as ./dev jepsen publish does (%w)", err)
	}
	_, _, err := aroundResults(page)
	return err
}

// ofBuild are the runs in which every node ran this build.
func ofBuild(stored []*report.Run, build report.Build) []*report.Run {
	var some []*report.Run
	for _, r := range stored {
		if len(r.Setup.Builds) == 1 && r.Setup.Builds[0].SHA256 == build.SHA256 {
			some = append(some, r)
		}
	}
	return some
}

func finished(stored []*report.Run) []*report.Run {
	var some []*report.Run
	for _, r := range stored {
		if !r.Interrupted {
			some = append(some, r)
		}
	}
	return some
}

func aroundResults(page string) (before, after string, err error) {
	data, err := os.ReadFile(page)
	before, rest, _ := strings.Cut(string(data), resultsBegin)
	_, after, found := strings.Cut(rest, resultsEnd)
	if err == nil && !found {
		err = fmt.Errorf("%s needs the lines %q and %q", page, resultsBegin, resultsEnd)
	}
	return before, after, err
}

// writeResults refuses to fill the table with runs of another build, or to leave a cell empty.
func writeResults(page string, runs []*runConfig, stored []*report.Run, build report.Build) error {
	stored = ofBuild(stored, build)
	var missing []string
	for i, c := range runs {
		if len(attemptsAt(c, stored)) == 0 {
			missing = append(missing, fmt.Sprint(i+1))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("the cells %s have no run with these options and %s, and builds are not mixed: publish --resume runs them",
			strings.Join(missing, ","), build)
	}
	before, after, err := aroundResults(page)
	if err != nil {
		return err
	}
	tries := attemptsAt(runs[0], stored)
	plot, err := os.ReadFile(filepath.Join(tries[len(tries)-1].Dir, plotName))
	if err == nil {
		err = os.WriteFile(filepath.Join(filepath.Dir(page), plotName), plot, 0o644)
	}
	if err != nil {
		return err
	}
	text := resultsTable(runs, stored) + "\nThe operations and faults of cell 1:\n\n![Latency of each operation over time](" + plotName + ")\n"
	return os.WriteFile(page, []byte(before+resultsBegin+"\n"+text+"\n"+resultsEnd+after), 0o644)
}

// attemptsAt gives all runs of a cell, oldest first. So a rerun hides no failure.
func attemptsAt(c *runConfig, stored []*report.Run) []*report.Run {
	var tries []*report.Run
	for _, r := range stored {
		if r.Command == c.command() {
			tries = append(tries, r)
		}
	}
	return tries
}

// verdictOf the attempts at a cell. It has passed if the last one is green, and none found a violation.
func verdictOf(tries []*report.Run) (text string, passed bool) {
	var verdicts []string
	last := tries[len(tries)-1]
	passed = last.Verdict == report.Green && !last.Interrupted
	for _, r := range tries {
		if r.Interrupted {
			verdicts = append(verdicts, "interrupted")
			continue
		}
		verdicts = append(verdicts, string(r.Verdict))
		passed = passed && r.Verdict != report.Violation
	}
	return strings.Join(verdicts, ", then "), passed
}

// resultsTable takes the runs of one build, at least one for each cell.
func resultsTable(runs []*runConfig, stored []*report.Run) string {
	table := "| cell | topology | workload | faults | property | ok | refused | unknown | verdict |\n" +
		"|--:|---|---|---|---|--:|--:|--:|---|\n"
	var sum history.Counts
	var dates, machines []string
	passed := 0
	for i, c := range runs {
		flags := strings.Replace(strings.Join(c.flags, " "), strings.Join(spillAll, " "), "with tiering", 1)
		faults := strings.TrimSpace(strings.ReplaceAll(c.nemesis, ",", ", ") + " " + flags)
		tries := attemptsAt(c, stored)
		r := tries[len(tries)-1]
		verdict, hasPassed := verdictOf(tries)
		if hasPassed {
			passed++
		}
		var claims []string
		for _, result := range r.Checks {
			claims = append(claims, result.Claim())
		}
		table += fmt.Sprintf("| %d | %s | %s | %s | %s | %d | %d | %d | %s |\n", i+1, r.Setup.Topology, c.workload, faults,
			strings.Join(claims, "; "), r.Counts.OK, r.Counts.Fail, r.Counts.Info, verdict)
		sum.OK, sum.Fail, sum.Info = sum.OK+r.Counts.OK, sum.Fail+r.Counts.Fail, sum.Info+r.Counts.Info
		dates, machines = appendNew(dates, r.Setup.Date), appendNew(machines, r.Setup.Machine)
	}
	return fmt.Sprintf("**%d of %d cells passed**, with %d operations, of which %d succeeded.\n\n"+
		"- Build: %s.\n- Run on %s, on %s.\n- Command: `./dev jepsen publish --time %.0f --rate %d`.\n\n%s",
		passed, len(runs), sum.Total(), sum.OK, stored[0].Setup.Builds[0], strings.Join(dates, " and "),
		strings.Join(machines, " and "), runs[0].length.Seconds(), runs[0].rate, table)
}

func appendNew(list []string, item string) []string {
	for _, known := range list {
		if known == item {
			return list
		}
	}
	return append(list, item)
}
