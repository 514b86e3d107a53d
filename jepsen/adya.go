package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"lockstep/jepsen/check"
	"lockstep/jepsen/history"
)

// adyaModels are the workloads whose histories adya can read, each with its model.
var adyaModels = map[string]string{"append": "list-append", "register": "rw-register", "watch": "rw-register"}

const (
	adyaLimit   = 5 * time.Minute
	adyaPartOps = 2000
)

// checkWithAdya has that independent implementation of Elle's method judge a history. It stops at the first part that is not
// valid, and leaves the last part and its verdict in `dir`, as adya.edn and adya.log.
func checkWithAdya(program, model string, h *history.History, dir string) *check.Result {
	result := &check.Result{Checker: "adya"}
	for _, part := range adyaParts(model, h) {
		result.Checked += len(part.Ops)
		output, err := runAdya(program, model, part, filepath.Join(dir, "adya.edn"))
		if writeErr := os.WriteFile(filepath.Join(dir, "adya.log"), output, 0o644); err == nil {
			err = writeErr
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) && exit.ExitCode() == 1 {
			result.Violations = []string{"the history has anomalies; adya.log explains them"}
		} else if err != nil {
			result.Undecided = []string{fmt.Sprintf("adya gave no verdict: %v; see adya.log", err)}
		}
		if !result.Good() {
			break
		}
	}
	return result
}

// adyaParts divides registers by key, since adya's time for them is quadratic in the length of a history. That hides no anomaly:
// each operation has one key, and a history is linearizable if that of each key is.
func adyaParts(model string, h *history.History) []*history.History {
	if model != "rw-register" {
		return []*history.History{h}
	}
	parts := make([]*history.History, 1+h.Count().OK/adyaPartOps)
	for i := range parts {
		parts[i] = &history.History{}
	}
	for _, op := range h.Ops {
		parts[op.Key%len(parts)].Add(op)
	}
	return parts
}

// runAdya ends with code 0 for a valid history, 1 for anomalies, 2 if it can't decide, and 3 after an error.
func runAdya(program, model string, h *history.History, path string) ([]byte, error) {
	args := []string{"check", "--model", model, "--consistency-models", "strict-serializable", path}
	var err error
	if model == "rw-register" {
		args = append(args, "--linearizable-keys", "--sequential-keys")
		err = history.WriteFile(path, h.WriteRegisterEDN)
	} else {
		err = h.WriteEDN(path, nil)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), adyaLimit)
	defer cancel()
	return exec.CommandContext(ctx, program, args...).CombinedOutput()
}
