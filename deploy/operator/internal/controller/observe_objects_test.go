package controller

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

// Restore pods are deleted without asking, so an init container of that name must not suffice.
func TestAPodWithANodeIsNoRestorePod(t *testing.T) {
	for container, restores := range map[string]bool{render.NodeContainer: false, "idle": true} {
		var replica state.Pod
		describe(&replica, &corev1.Pod{Spec: corev1.PodSpec{
			InitContainers: []corev1.Container{{Name: render.RestoreContainer}},
			Containers:     []corev1.Container{{Name: container}}}})
		if replica.Restores != restores {
			t.Errorf("with the container %s, Restores is %v", container, replica.Restores)
		}
	}
}
