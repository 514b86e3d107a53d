package render

import (
	_ "embed"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"lockstep/operator/internal/state"
)

//go:embed recover.sh
var recoverScript string

// RecoveryAnnotation marks the pods that are made during a recovery. It names the only one that may run a node, if any.
const RecoveryAnnotation = "lockstep/recovery"

// prepareRecovery returns the script that runs before the node. It stays after the recovery, because a volume with
// the old data may come back at any time.
func prepareRecovery(c *state.Cluster, shard int, p *pod) string {
	record := c.Record.Shards[shard]
	if record.Recovery == 0 && record.RecoverFrom == "" {
		return ""
	}
	p.set("RECOVERY", fmt.Sprint(record.Recovery))
	if record.RecoverFrom != "" {
		survivor := "none"
		if record.SurvivorMayRun() {
			survivor = record.RecoverFrom
		}
		metav1.SetMetaDataAnnotation(&p.ObjectMeta, RecoveryAnnotation, survivor)
		p.set("RECOVER_FROM", survivor)
		p.set("SHARD", state.ShardName(shard))
		p.set("OTHER_SHARDS", strings.Join(otherShards(c, shard), ","))
	}
	return recoverScript
}

// otherShards returns three nodes each of as many shards as --addr takes. Any of them names all others.
func otherShards(c *state.Cluster, shard int) (addresses []string) {
	for number, record := range c.Record.Shards {
		if number != shard && record.MayOwnKeys() && len(addresses) < 15 {
			addresses = append(addresses, c.Address(number, 0), c.Address(number, 1), c.Address(number, 2))
		}
	}
	return addresses
}
