package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/api"
	"lockstep/operator/internal/plan"
)

// The reasons with which Progressing is false.
const (
	reasonDone    = "UpToDate"
	reasonPaused  = "Paused"
	reasonRefused = "Refused"
)

// reasonUnknown says that a pass could not observe the cluster.
const reasonUnknown = "Unknown"

// report writes the status. No decision reads it back.
func (p *pass) report(ctx context.Context, result outcome) error {
	before := p.LockstepCluster.DeepCopy()
	outage, fault := p.Outage(), cmp.Or(p.Fault(), p.BackupProblem)
	if result.reason == reasonDone && fault != "" {
		result.reason, result.message = "Waiting", "waiting: "+fault
	}
	p.Status = api.Status{ObservedGeneration: p.Generation, Health: "Healthy", Step: shorten(result.message),
		ShardCount: len(p.Active()), StorageSize: before.Status.StorageSize, Conditions: p.Status.Conditions}
	switch {
	case result.reason == reasonUnknown || p.secret == nil:
		p.Status.Health, outage, fault = reasonUnknown, result.message, result.message
	case outage != "":
		p.Status.Health = "Unavailable"
	case fault != "":
		p.Status.Health = "Degraded"
	}
	p.describeShards()
	p.setCondition("Available", outage == "", p.Status.Health, outage)
	p.setCondition("Degraded", fault != "", p.Status.Health, fault)
	p.setCondition("Progressing", !slices.Contains([]string{reasonDone, reasonPaused, reasonRefused}, result.reason),
		result.reason, result.message)
	p.setCondition("Ready", result.reason == reasonDone, result.reason, result.message)
	p.warnOfNodeKey(ctx)
	if p.Status.Step != before.Status.Step {
		ctrl.LoggerFrom(ctx).Info(cmp.Or(result.message, "up to date"), "health", p.Status.Health)
	}
	if equality.Semantic.DeepEqual(p.Status, before.Status) {
		return nil
	}
	return client.IgnoreNotFound(p.kube.Status().Patch(ctx, p.LockstepCluster, client.MergeFrom(before)))
}

func shorten(message string) string { return fmt.Sprintf("%.600s", message) }

func (p *pass) setCondition(kind string, holds bool, reason, message string) {
	status := metav1.ConditionFalse
	if reason == reasonUnknown {
		status = metav1.ConditionUnknown
	} else if holds {
		status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(&p.Status.Conditions, metav1.Condition{Type: kind, Status: status, Reason: reason,
		Message: shorten(message), ObservedGeneration: p.Generation})
}

func (p *pass) describeShards() {
	voters, versions, restorePoint := 0, []string{}, int64(0)
	for _, s := range p.Shards {
		shard := api.ShardStatus{Name: s.Name(), Stage: string(s.Stage), UUID: s.UUID}
		if leader := s.Leader(); leader != nil {
			shard.Leader = leader.Name
			p.Status.FeatureLevel = min(cmp.Or(p.Status.FeatureLevel, leader.Node.FeatureLevel), leader.Node.FeatureLevel)
			restorePoint = max(restorePoint, leader.Node.RestorePoint)
		}
		if s.Number == 0 && s.Set != nil && len(s.Set.Spec.VolumeClaimTemplates) > 0 {
			p.Status.StorageSize = plan.SizeReached(p.World, s)
		}
		for _, pod := range s.Replicas {
			if pod.Node != nil {
				versions = append(versions, pod.Node.Version)
			}
			if s.Fault(pod) == "" {
				voters++
			}
		}
		p.Status.Shards = append(p.Status.Shards, shard)
	}
	if restorePoint > 0 {
		p.Status.LastRestorePoint = new(metav1.Unix(restorePoint, 0))
	}
	slices.Sort(versions)
	p.Status.Version = strings.Join(slices.Compact(versions), ",")
	p.Status.Voters = fmt.Sprintf("%d/%d", voters, p.Spec.Shards*p.Spec.Voters)
}
