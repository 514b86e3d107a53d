package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

// observeClaims goes by names, as a StatefulSet does.
func (p *pass) observeClaims(ctx context.Context) error {
	var claims corev1.PersistentVolumeClaimList
	if err := p.kube.List(ctx, &claims); err != nil {
		return err
	}
	pattern := regexp.MustCompile(`^data-` + regexp.QuoteMeta(p.Name) + `(?:-shard-([1-9]\d?))?-\d\d?$`)
	p.Claims = map[int][]*corev1.PersistentVolumeClaim{}
	for _, claim := range claims.Items {
		if match := pattern.FindStringSubmatch(claim.Name); match != nil {
			shard, _ := strconv.Atoi(match[1]) // 0 without a suffix
			p.Claims[shard] = append(p.Claims[shard], &claim)
		}
	}
	return nil
}

func (p *pass) observe(ctx context.Context) error {
	var list corev1.PodList
	if err := p.kube.List(ctx, &list, client.MatchingLabels{render.InstanceLabel: p.Record.Instance}); err != nil {
		return err
	}
	pods := map[string][]*corev1.Pod{}
	for _, pod := range list.Items {
		pods[pod.Labels[render.NameLabel]] = append(pods[pod.Labels[render.NameLabel]], &pod)
	}
	for number, record := range p.Record.Shards {
		set, err := find[appsv1.StatefulSet](ctx, p, p.SetName(number))
		if err != nil {
			return err
		}
		if set != nil && !p.isOwn(set) {
			set = nil
		}
		s := &state.Shard{ShardRecord: record, Number: number, Set: set,
			SetIsLive: set != nil && set.DeletionTimestamp == nil && set.Status.ObservedGeneration == set.Generation}
		p.observeReplicas(s, pods["lockstep"+state.Suffix(number)])
		p.Shards = append(p.Shards, s)
	}
	if backups := pods["lockstep-backup"]; p.Spec.Backup != nil && !slices.ContainsFunc(backups, isReady) {
		p.BackupProblem = "the Deployment " + p.BackupName() + " is not ready"
		if len(backups) > 0 {
			p.BackupProblem += ": " + cmp.Or(podProblem(backups[0]), "see its log")
		}
	}
	p.observeNodes(ctx)
	return nil
}

func (p *pass) observeReplicas(s *state.Shard, pods []*corev1.Pod) {
	s.Surplus = len(pods)
	for ordinal := 0; ordinal < s.Pods && s.Stage != state.Retired; ordinal++ {
		replica := &state.Pod{Name: p.PodName(s.Number, ordinal), Address: p.Address(s.Number, ordinal),
			Problem: "no such pod yet"}
		if i := slices.IndexFunc(pods, func(pod *corev1.Pod) bool { return pod.Name == replica.Name }); i >= 0 {
			s.Surplus--
			describe(replica, pods[i])
		}
		s.Replicas = append(s.Replicas, replica)
	}
}

func describe(replica *state.Pod, pod *corev1.Pod) {
	replica.HasAddress = pod.Status.PodIP != ""
	if pod.DeletionTimestamp != nil {
		replica.Problem = "terminating"
		if time.Since(pod.DeletionTimestamp.Time) > time.Minute { // which is the end of the grace period
			replica.Problem = "stuck terminating: if the host " + pod.Spec.NodeName + " is off, taint it with " +
				corev1.TaintNodeOutOfService + "=nodeshutdown:NoExecute"
		}
		return
	}
	replica.Object, replica.Revision = pod, pod.Annotations[render.RevisionAnnotation]
	survivor, isInRecovery := pod.Annotations[render.RecoveryAnnotation]
	replica.Held = isInRecovery && survivor != pod.Name
	replica.Recovers = survivor == pod.Name
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			replica.ReadyChanged = c.LastTransitionTime.Unix()
		}
	}
	replica.Ready, replica.Problem = isReady(pod), podProblem(pod)
	replica.Restores = has(pod.Spec.InitContainers, render.RestoreContainer) && !has(pod.Spec.Containers, render.NodeContainer)
	replica.Stopped = !slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return c.Name == render.NodeContainer && c.State.Running != nil
	})
	for _, c := range pod.Status.InitContainerStatuses {
		if end := c.State.Terminated; replica.Restores && c.Name == render.RestoreContainer && end != nil && end.ExitCode == 0 {
			if err := json.Unmarshal([]byte(end.Message), &replica.Restored); err != nil {
				replica.Problem = "its result is unreadable: " + err.Error()
			}
		}
	}
}

func has(containers []corev1.Container, name string) bool {
	return slices.ContainsFunc(containers, func(c corev1.Container) bool { return c.Name == name })
}

func isReady(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// podProblem says why a pod does not run, if Kubernetes knows.
func podProblem(pod *corev1.Pod) string {
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return c.Reason + ": " + c.Message
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		if c.State.Running == nil && end != nil && end.ExitCode != 0 {
			log := strings.TrimSpace(end.Message)
			return end.Reason + ": " + log[strings.LastIndex(log, "\n")+1:]
		}
		if c.State.Waiting != nil {
			return c.State.Waiting.Reason
		}
	}
	return ""
}
