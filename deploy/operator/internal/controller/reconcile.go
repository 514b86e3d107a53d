// Package controller runs the passes: it loads the record, writes the objects, observes, and takes one step.
//
// It reads from the API server and not from a cache, so that no deletion rests on outdated objects.
package controller

import (
	"cmp"
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/api"
	"lockstep/operator/internal/cli"
	"lockstep/operator/internal/plan"
	"lockstep/operator/internal/state"
)

// Nodes send no events, so the operator polls.
const (
	afterStep   = 200 * time.Millisecond
	whileAwaits = 2 * time.Second
	whileIdle   = 10 * time.Second
)

// Reconciler keeps nothing in memory between passes.
type Reconciler struct{ Client client.Client }

type pass struct {
	*state.World
	kube   client.Client
	nodes  cli.Client
	secret *corev1.Secret // with the record; nil before the first one is stored
}

// outcome becomes the condition Progressing.
type outcome struct {
	reason, message string
	next            time.Duration
}

func refused(err error) outcome { return outcome{reasonRefused, "refused: " + err.Error(), whileIdle} }
func failed(err error) outcome  { return outcome{"Retrying", "retrying: " + err.Error(), whileAwaits} }

// Reconcile runs one pass.
func (r Reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	resource := &api.LockstepCluster{}
	if err := r.Client.Get(ctx, request.NamespacedName, resource); err != nil || resource.DeletionTimestamp != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	p := &pass{kube: client.NewNamespacedClient(r.Client, resource.Namespace),
		World: &state.World{Cluster: state.Cluster{LockstepCluster: resource}, Now: time.Now().UTC()}}
	result, err := p.run(ctx)
	if err != nil {
		result = outcome{reasonUnknown, "retrying: " + err.Error(), whileIdle}
	}
	return ctrl.Result{RequeueAfter: result.next}, p.report(ctx, result)
}

// run returns an error only if it could not observe the cluster.
func (p *pass) run(ctx context.Context) (result outcome, err error) {
	if err := cmp.Or(p.loadRecord(ctx), p.observeClaims(ctx)); err != nil {
		return result, err
	}
	refusal := p.readSecrets(ctx)
	if p.nodes, err = cli.Open(cmp.Or(p.Record.TLS, p.TLS)); err != nil {
		return result, err
	}
	defer p.nodes.Close()
	if refusal == nil {
		refusal = p.admit(ctx)
	}
	var failure error
	if refusal == nil && !p.Spec.Paused {
		failure = p.writeObjects(ctx)
	}
	if p.secret != nil {
		err = p.observe(ctx)
	}
	switch {
	case err != nil:
		return result, err
	case refusal != nil:
		return refused(refusal), nil
	case p.Spec.Paused:
		return outcome{reasonPaused, "paused", whileIdle}, nil
	case failure != nil:
		if step := plan.Retreat(p.World); step != nil {
			return p.take(ctx, step), nil
		}
		return failed(failure), nil
	}
	return p.take(ctx, plan.Next(p.World)), nil
}

func (p *pass) take(ctx context.Context, step *plan.Step) outcome {
	if step == nil {
		return outcome{reasonDone, "", whileIdle}
	}
	if step.Action == plan.Note {
		return outcome{reasonDone, step.Message, whileIdle}
	}
	if step.Action == plan.Wait {
		return outcome{"Waiting", step.Message, whileAwaits}
	}
	err := p.act(ctx, step)
	if err == nil && step.Then != nil {
		step.Then(&p.Record)
		err = p.saveRecord(ctx)
	}
	if err != nil {
		return failed(fmt.Errorf("%s: %w", step.Message, err))
	}
	if step.Message == p.Status.Step { // it has had no effect the last time
		return outcome{string(step.Action), step.Message, whileAwaits}
	}
	return outcome{string(step.Action), step.Message, afterStep}
}

// find reads an object of the resource's namespace. It returns nil if there is none.
func find[T any, P interface {
	*T
	client.Object
}](ctx context.Context, p *pass, name string) (P, error) {
	object := P(new(T))
	if err := p.kube.Get(ctx, client.ObjectKey{Name: name}, object); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return object, nil
}
