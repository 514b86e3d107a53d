package main

import (
	"context"
	"strings"

	"lockstep/jepsen/control"
	"lockstep/jepsen/report"
)

// spillAll are the flags with which a node keeps every value in its scratch file.
var spillAll = []string{"--tier-dir", "/var/tmp", "--tier-size", "64mb", "--tier-spill-all", "yes"}

// concludeTiering rejects a run whose values should all be cold, if no node has looked up a cold one.
func concludeTiering(ctx context.Context, cluster *control.Cluster, r *report.Run) {
	if !strings.Contains(strings.Join(cluster.Config().Flags, " "), "--tier-spill-all yes") {
		return
	}
	var lookups uint64
	for _, node := range cluster.Serving() {
		lookups += node.InfoOf(ctx, "tiering")["tier_cold_lookups"]
	}
	r.Logf("lookups of cold values since the nodes' last starts: %d", lookups)
	if lookups == 0 {
		r.Problems = append(r.Problems, "no node has looked up a cold value")
	}
}
