package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"lockstep/operator/internal/cli"
	"lockstep/operator/internal/plan"
	"lockstep/operator/internal/state"
)

// A step that takes longer shows its reason in the status, and the next pass repeats it.
const briefly = "--wait=5"

func (p *pass) actOnNodes(ctx context.Context, step *plan.Step) error {
	first := p.Shards[0].Leader()
	switch step.Action {
	case plan.Init:
		return p.runAt(ctx, step.Shard.Replicas[0], "init", "--if-new", briefly)
	case plan.AddMember:
		return p.addMember(ctx, step.Shard.Leader(), step.Pod.Address)
	case plan.PromoteMember:
		return p.runAt(ctx, step.Shard.Leader(), "member", "promote", fmt.Sprint(step.Member), briefly)
	case plan.RemoveMember:
		return p.runAt(ctx, step.Shard.Leader(), "member", "remove", fmt.Sprint(step.Member), briefly)
	case plan.AddShard:
		args := []string{"shard", "add", step.Shard.Name(), step.Shard.Leader().Address, "--yes", briefly}
		for i := 0; i < len(p.Spec.Together) && len(p.Sharding.Shards) < 2; i++ {
			args = append(args, "--together="+p.Spec.Together[i])
		}
		return p.at(step.Shard.Leader()).Run(ctx, first.Address, args...) // one login must fit both shards
	case plan.DrainShard:
		return p.runAt(ctx, first, "shard", "remove", step.Shard.Name(), "--detach", briefly)
	case plan.StopMoves:
		return p.sendTo(ctx, first, "LOCKSTEP", "SHARD", "STOP")
	case plan.Rebalance:
		return p.runAt(ctx, first, "shard", "rebalance", "--detach", briefly)
	case plan.RaiseLevel:
		return p.runAt(ctx, first, "upgrade", fmt.Sprint(p.Spec.FeatureLevel), briefly)
	case plan.CreateUser:
		return p.sendTo(ctx, first, "ACL", "SETUSER", state.User,
			"reset", "on", hashed(p.Record.UserPassword), "~*", "&*", "+@all")
	case plan.CreateBackupUser:
		words := []string{"ACL", "SETUSER", state.BackupUser, "reset", "on", hashed(p.Record.BackupPassword())}
		return p.sendTo(ctx, first, append(words, strings.Fields(state.BackupRules)...)...)
	case plan.AddPassword:
		return p.sendTo(ctx, first, "ACL", "SETUSER", "default", hashed(p.Password))
	case plan.DropPasswords:
		return p.sendTo(ctx, first, "ACL", "SETUSER", "default", "resetpass", hashed(p.Record.Password))
	case plan.LoadCertificates:
		return p.loadCertificates(ctx)
	case plan.SetOptions:
		return p.setOptions(ctx)
	case plan.SetProtection:
		return p.setProtection(ctx, step.Option, step.Value)
	}
	panic("unknown action " + step.Action)
}

func hashed(password string) string { return fmt.Sprintf("#%x", sha256.Sum256([]byte(password))) }

func (p *pass) runAt(ctx context.Context, pod *state.Pod, args ...string) error {
	return p.at(pod).Run(ctx, pod.Address, args...)
}

func (p *pass) sendTo(ctx context.Context, pod *state.Pod, words ...string) error {
	if _, err := p.at(pod).Send(ctx, pod.Address, words...); err != nil {
		return fmt.Errorf("%s: %w", pod.Name, err)
	}
	return nil
}

// sendToAll goes on after an error, and returns the first one.
func (p *pass) sendToAll(ctx context.Context, words ...string) (err error) {
	for _, s := range p.Active() {
		for _, pod := range s.Replicas {
			err = cmp.Or(err, p.sendTo(ctx, pod, words...))
		}
	}
	return err
}

var nextID = regexp.MustCompile(`never used again: give (\d+)`)

// Only the leader knows the ids of removed nodes. It names the next free one when it refuses another.
func (p *pass) addMember(ctx context.Context, leader *state.Pod, address string) error {
	var highest uint64
	for _, member := range leader.Node.Members {
		highest = max(highest, member.ID)
	}
	err := p.runAt(ctx, leader, "member", "add", fmt.Sprint(highest+1), address, briefly)
	if match := nextID.FindStringSubmatch(fmt.Sprint(err)); match != nil {
		return p.runAt(ctx, leader, "member", "add", match[1], address, briefly)
	}
	return err
}

// The first command succeeds only where the kubelet has updated the volume. Each makes the node reload all its files.
func (p *pass) loadCertificates(ctx context.Context) error {
	arrival := p.sendToAll(ctx, "CONFIG", "SET", "tls-ca-cert-file", "/tls/"+p.Record.TLS.Marker())
	reset := p.sendToAll(ctx, "CONFIG", "SET", "tls-ca-cert-file", "/tls/ca.crt")
	if arrival != nil {
		return fmt.Errorf("not all pods have the files yet: %w", arrival)
	}
	return reset
}

func (p *pass) setOption(ctx context.Context, name, value string) error {
	if name == "election-timeout-ms" { // a restart would not change it
		return p.runAt(ctx, p.Shards[0].Leader(), "group", "set", "election-timeout", value, briefly)
	}
	return p.sendToAll(ctx, "CONFIG", "SET", name, value)
}

// setProtection reaches every node that answers, also in a shard that is about to join. It fails unless all pods of
// the active shards have confirmed the value.
func (p *pass) setProtection(ctx context.Context, name, value string) (failure error) {
	for _, s := range p.Shards {
		for _, pod := range s.Replicas {
			err := errors.New(s.Fault(pod))
			if pod.Node != nil {
				err = p.sendTo(ctx, pod, "CONFIG", "SET", name, value)
			}
			if slices.Contains(p.Active(), s) {
				failure = cmp.Or(failure, err)
			}
		}
	}
	return failure
}

// setOptions orders a restart for options that were removed, or that a running node can't change.
// It goes on after an error, since one option may depend on another.
func (p *pass) setOptions(ctx context.Context) (failure error) {
	needsRestart := false
	for _, name := range p.Record.PendingOptions {
		value, isSet := p.Record.Options[name]
		if !isSet {
			needsRestart = true
			continue
		}
		err := p.setOption(ctx, name, value)
		if cli.Says(err, "can't set immutable config") || cli.Says(err, "start the node with") {
			needsRestart, err = true, nil
		}
		failure = cmp.Or(failure, err)
	}
	if needsRestart && failure == nil {
		p.Record.OptionRestarts++
	}
	return failure
}
