package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

const (
	hashAnnotation   = "lockstep/hash"
	serialAnnotation = "lockstep/record-serial" // reveals a record that was replaced by an older copy
)

func (p *pass) writeObjects(ctx context.Context) error {
	if p.secret == nil {
		if err := p.saveRecord(ctx); err != nil {
			return err
		}
	}
	wanted, unwanted := render.Objects(&p.Cluster)
	for _, object := range wanted {
		if err := p.write(ctx, object); err != nil {
			return fmt.Errorf("the %s %s: %w", reflect.TypeOf(object).Elem().Name(), object.GetName(), err)
		}
	}
	return p.deleteObjects(ctx, unwanted)
}

// blank returns an object with only the type and the name of another.
func blank(object client.Object) client.Object {
	empty := reflect.New(reflect.TypeOf(object).Elem()).Interface().(client.Object)
	empty.SetName(object.GetName())
	empty.SetNamespace(object.GetNamespace())
	return empty
}

func (p *pass) isOwn(object client.Object) bool {
	return object.GetLabels()[render.InstanceLabel] == p.Record.Instance
}

// write replaces the content of an object. Server-side apply would keep the fields that Helm has set.
func (p *pass) write(ctx context.Context, wanted client.Object) error {
	live, hash := blank(wanted), state.Hash(wanted)
	_, err := controllerutil.CreateOrUpdate(ctx, p.kube, live, func() error {
		switch {
		case live.GetDeletionTimestamp() != nil:
			return errors.New("it is being deleted")
		case live.GetUID() != "" && !p.isOwn(live):
			return errors.New("it exists, and belongs to something else")
		}
		updated := live.DeepCopyObject().(client.Object)
		copyContent(updated, wanted)
		// The hash detects a changed spec, and the comparison a changed object. Both ignore the API server's defaults.
		if live.GetAnnotations()[hashAnnotation] != hash || !equality.Semantic.DeepDerivative(updated, live) {
			copyContent(live, wanted)
		}
		live.SetLabels(labels.Merge(live.GetLabels(), wanted.GetLabels()))
		live.SetAnnotations(labels.Merge(live.GetAnnotations(), labels.Set{hashAnnotation: hash}))
		if service, ok := live.(*corev1.Service); ok && service.Spec.PublishNotReadyAddresses {
			service.Annotations[serialAnnotation] = fmt.Sprint(p.Record.Serial)
			return nil // it outlives the resource, because the pods need their DNS names to stop
		}
		return controllerutil.SetControllerReference(p.LockstepCluster, live, p.kube.Scheme(),
			controllerutil.WithBlockOwnerDeletion(false))
	})
	return err
}

func copyContent(to, from client.Object) {
	switch to := to.(type) {
	case *corev1.ConfigMap:
		to.Data = from.(*corev1.ConfigMap).Data
	case *corev1.Secret:
		to.Data = from.(*corev1.Secret).Data
	case *policyv1.PodDisruptionBudget:
		to.Spec = from.(*policyv1.PodDisruptionBudget).Spec
	case *networkingv1.NetworkPolicy:
		to.Spec = from.(*networkingv1.NetworkPolicy).Spec
	case *appsv1.Deployment:
		to.Spec = from.(*appsv1.Deployment).Spec
	case *corev1.Service:
		spec := from.(*corev1.Service).Spec
		if to.UID == "" {
			to.Spec = spec
		}
		to.Spec.Selector, to.Spec.Ports = spec.Selector, spec.Ports
	case *appsv1.StatefulSet:
		spec := from.(*appsv1.StatefulSet).Spec
		if to.UID != "" {
			spec.VolumeClaimTemplates = to.Spec.VolumeClaimTemplates // immutable
		}
		to.Spec = spec
	default:
		panic(fmt.Sprintf("no rule to update a %T", to))
	}
}

func (p *pass) deleteObjects(ctx context.Context, objects []client.Object) error {
	for _, object := range objects {
		live := blank(object)
		err := p.kube.Get(ctx, client.ObjectKeyFromObject(live), live)
		if err == nil && p.isOwn(live) {
			err = p.kube.Delete(ctx, live, unchanged(live))
		}
		if client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}

// unchanged makes a deletion fail unless the object is as it was observed.
func unchanged(object client.Object) client.Preconditions {
	return client.Preconditions{UID: new(object.GetUID()), ResourceVersion: new(object.GetResourceVersion())}
}
