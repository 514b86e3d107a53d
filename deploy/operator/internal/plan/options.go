package plan

import (
	"maps"
	"slices"
	"strings"

	"lockstep/operator/internal/state"
)

// recordOptions gives changed options to the nodes that start from now on. setOptions gives them to the others.
func recordOptions(w *state.World) *Step {
	old, wanted := w.Record.Options, w.WantedOptions()
	if maps.Equal(old, wanted) {
		return nil
	}
	pending := slices.Clone(w.Record.PendingOptions)
	for name, value := range wanted {
		if before, had := old[name]; !had || before != value {
			pending = append(pending, name)
		}
	}
	for name := range old {
		if _, stays := wanted[name]; !stays {
			pending = append(pending, name)
		}
	}
	slices.Sort(pending)
	return record("changing options", func(r *state.Record) { r.Options, r.PendingOptions = wanted, slices.Compact(pending) })
}

func setOptions(w *state.World) *Step {
	if len(w.Record.PendingOptions) == 0 {
		return nil
	}
	return &Step{Action: SetOptions, Message: "setting " + strings.Join(w.Record.PendingOptions, ", "),
		Then: func(r *state.Record) { r.PendingOptions = nil }}
}
