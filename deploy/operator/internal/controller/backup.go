package controller

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	ctrl "sigs.k8s.io/controller-runtime"
)

// warnOfNodeKey keeps a condition for as long as the backup pod has the key of the nodes.
func (p *pass) warnOfNodeKey(ctx context.Context) {
	const kind = "BackupHasNodeKey"
	const warning = "the backup pod has the key of the nodes, and so can act as a node: " +
		"set tls.clientSecretName. If Kubernetes does not know that field, apply the new CRD"
	if !p.BackupNeedsNodeKey() {
		meta.RemoveStatusCondition(&p.Status.Conditions, kind)
		return
	}
	if meta.FindStatusCondition(p.Status.Conditions, kind) == nil {
		ctrl.LoggerFrom(ctx).Info("warning: " + warning)
	}
	p.setCondition(kind, true, "NoClientCertificate", warning)
}
