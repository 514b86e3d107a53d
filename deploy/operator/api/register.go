// Package api defines the resource LockstepCluster. After a change, run `go generate ./...`.
//
// +kubebuilder:object:generate=true
// +groupName=lockstep.internal
// +versionName=v1alpha1
package api

//go:generate go run sigs.k8s.io/controller-tools/cmd/controller-gen@v0.23.0 object crd paths=. output:crd:dir=../config

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// AcceptAnnotation lists, with commas, the uuids of shards that a person has recovered.
const AcceptAnnotation = "lockstep/accept-uuid"

// RecoverAnnotation lists, with commas, POD@TOKEN: a pod from whose volume its shard is to be recovered, and the outage.
const RecoverAnnotation = "lockstep/recover-from"

// AddToScheme registers the resource.
func AddToScheme(scheme *runtime.Scheme) {
	version := schema.GroupVersion{Group: "lockstep.internal", Version: "v1alpha1"}
	scheme.AddKnownTypes(version, &LockstepCluster{}, &LockstepClusterList{})
	metav1.AddToGroupVersion(scheme, version)
}
