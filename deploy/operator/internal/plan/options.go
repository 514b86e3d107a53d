package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"lockstep/operator/internal/state"
)

// recordOptions gives changed options to the nodes that start from now on. setOptions gives them to the others.
func recordOptions(w *state.World) *Step {
	old, wanted := w.Record.Options, w.WantedOptions()
	if w.Spec.TLS != nil && peerAuth(wanted) != peerAuth(old) && (peerAuth(old) != "optional" || !allHave(w, "peer-auth")) {
		wanted["peer-auth"] = "optional" // the only value with which a node can talk to nodes that have another one
	}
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

func peerAuth(options map[string]string) string {
	return cmp.Or(strings.ToLower(options["peer-auth"]), "yes")
}

// allHave reports whether all nodes have the recorded value of an option that needs a restart.
func allHave(w *state.World, option string) bool {
	lacks := func(p *state.Pod) bool { return p.Object == nil || isOutdated(w, p) }
	return !slices.Contains(w.Record.PendingOptions, option) &&
		!slices.ContainsFunc(w.Shards, func(s *state.Shard) bool { return slices.ContainsFunc(s.Replicas, lacks) })
}

// protectionDefaults has the options in which the nodes must agree. A node that differs can't reach the others, is not
// admitted, or makes the cluster unhealthy.
var protectionDefaults = map[string]string{
	"protected-mode": "no", "tls-auth-clients": "yes", "tls-crl-file": "", "tls-protocols": ""}

// setProtection does not wait for a healthy cluster, and orders no restart: a pod may have the new value already.
func setProtection(w *state.World) *Step {
	for _, name := range w.Record.PendingOptions {
		if standard, found := protectionDefaults[name]; found {
			return &Step{Action: SetProtection, Option: name, Value: cmp.Or(w.Record.Options[name], standard),
				Message: "setting " + name, Then: func(r *state.Record) {
					r.PendingOptions = slices.DeleteFunc(r.PendingOptions, func(other string) bool { return other == name })
				}}
		}
	}
	return nil
}

// setOptions follows the rollout and the feature level, since an option may need the new image, memory or level.
func setOptions(w *state.World) *Step {
	if len(w.Record.PendingOptions) == 0 {
		return nil
	}
	return &Step{Action: SetOptions, Message: "setting " + strings.Join(w.Record.PendingOptions, ", "),
		Then: func(r *state.Record) { r.PendingOptions = nil }}
}
