// Command lockstep-operator runs the LockstepClusters of its namespace: docs/guides/operator.md.
package main

import (
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/scheme"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	runtimecontroller "sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"lockstep/operator/api"
	"lockstep/operator/internal/controller"
)

func main() {
	ctrl.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)))
	task, name := run, os.Getenv("POD_NAME")
	if len(os.Args) == 3 && os.Args[1] == "wait" {
		task, name = waitUntilReady, os.Args[2]
	}
	if err := task(os.Getenv("POD_NAMESPACE"), name); err != nil {
		ctrl.Log.Error(err, "the operator stops")
		os.Exit(1)
	}
}

func run(namespace, pod string) error {
	if namespace == "" || pod == "" {
		return errors.New("set POD_NAMESPACE and POD_NAME, as config/operator.yaml does")
	}
	api.AddToScheme(scheme.Scheme)
	config, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	manager, err := newManager(config, namespace, pod)
	if err != nil {
		return err
	}
	uncached, err := client.New(config, client.Options{})
	if err != nil {
		return err
	}
	if _, err := uncached.IsObjectNamespaced(&api.LockstepCluster{}); meta.IsNoMatchError(err) {
		return errors.New("the CRD is missing: run kubectl apply --filename " +
			"deploy/operator/config/lockstep.internal_lockstepclusters.yaml")
	}
	err = ctrl.NewControllerManagedBy(manager).For(&api.LockstepCluster{}).
		WithEventFilter(predicate.Or[client.Object](predicate.GenerationChangedPredicate{},
			predicate.AnnotationChangedPredicate{})).
		WithOptions(runtimecontroller.Options{MaxConcurrentReconciles: 4, ReconciliationTimeout: 10 * time.Minute,
			RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[ctrl.Request](time.Second, 30*time.Second)}).
		Complete(controller.Reconciler{Client: uncached})
	if err := errors.Join(err, manager.AddHealthzCheck("ping", healthz.Ping)); err != nil {
		return err
	}
	return manager.Start(ctrl.SetupSignalHandler())
}

func newManager(config *rest.Config, namespace, pod string) (ctrl.Manager, error) {
	leases, err := coordination.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	// The pod holds the lease, not the process, so a restarted container need not wait for it to expire.
	lock := &resourcelock.LeaseLock{Client: leases, LockConfig: resourcelock.ResourceLockConfig{Identity: pod},
		LeaseMeta: metav1.ObjectMeta{Namespace: namespace, Name: "lockstep-operator"}}
	return ctrl.NewManager(config, ctrl.Options{
		Cache:                  cache.Options{DefaultNamespaces: map[string]cache.Config{namespace: {}}},
		HealthProbeBindAddress: ":8081",
		LeaderElection:         true, LeaderElectionResourceLockInterface: lock, LeaderElectionReleaseOnCancel: true,
	})
}
