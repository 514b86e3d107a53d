package main

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/api"
)

// waitUntilReady is `lockstep-operator wait NAME`: it returns when the cluster is ready with its current spec, or paused.
// The Terraform module runs it in a Job, since Helm can't wait for a custom resource.
func waitUntilReady(namespace, name string) error {
	api.AddToScheme(scheme.Scheme)
	config, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	kube, err := client.New(config, client.Options{})
	if err != nil {
		return err
	}
	for logged := ""; ; time.Sleep(time.Second) {
		var cluster api.LockstepCluster
		err := kube.Get(context.Background(), client.ObjectKey{Namespace: namespace, Name: name}, &cluster)
		step := cluster.Status.Step
		switch ready := meta.FindStatusCondition(cluster.Status.Conditions, "Ready"); {
		case err != nil:
			step = err.Error()
		case ready == nil || ready.ObservedGeneration != cluster.Generation:
			step = "waiting for the operator"
		case ready.Status == metav1.ConditionTrue || cluster.Spec.Paused && ready.Reason == "Paused":
			return nil
		}
		if step != logged {
			ctrl.Log.Info(step)
			logged = step
		}
	}
}
