package controller

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"lockstep/operator/internal/plan"
	"lockstep/operator/internal/state"
)

// readSecrets reads and checks the password and the certificates that the user wants.
func (p *pass) readSecrets(ctx context.Context) error {
	if spec := p.Spec.Password; spec != nil {
		var secret corev1.Secret
		if err := p.kube.Get(ctx, client.ObjectKey{Name: spec.SecretName}, &secret); err != nil {
			return err
		}
		text, err := parsePassword(string(secret.Data[spec.Key]))
		if err != nil {
			return fmt.Errorf("the key %s of the Secret %s %w", spec.Key, spec.SecretName, err)
		}
		p.Password = text
	}
	if spec := p.Spec.TLS; spec != nil {
		var secret corev1.Secret
		if err := p.kube.Get(ctx, client.ObjectKey{Name: spec.SecretName}, &secret); err != nil {
			return err
		}
		p.TLS = state.Certificates{Cert: string(secret.Data["tls.crt"]), Key: string(secret.Data["tls.key"]),
			CA: string(secret.Data["ca.crt"])}
		if err := p.TLS.Verify(p.Now, p.Hosts()); err != nil {
			return fmt.Errorf("the certificate in the Secret %s: %w", spec.SecretName, err)
		}
	}
	return nil
}

// admit makes the checks of a spec that the API server can't, and the first record of a new resource.
func (p *pass) admit(ctx context.Context) error {
	release, err := p.findRelease(ctx)
	if err != nil {
		return err
	}
	if err := plan.CheckSpec(p.World); err != nil {
		return err
	}
	if p.secret == nil {
		if err := plan.Begin(p.World, release); err != nil {
			return err
		}
		p.Record.UserPassword = rand.Text()
	}
	if wanted := p.WantedOptions(); p.secret == nil || !maps.Equal(wanted, p.Record.Options) {
		if err := p.nodes.CheckOptions(ctx, wanted); err != nil {
			return err
		}
	}
	return cmp.Or(plan.CheckObjects(p.World, release), plan.CheckRecord(p.World))
}

func (p *pass) findRelease(ctx context.Context) (release plan.Release, err error) {
	for {
		set, err := find[appsv1.StatefulSet](ctx, p, p.SetName(len(release.Sets)))
		if err != nil {
			return release, err
		}
		if set == nil {
			break
		}
		release.Sets = append(release.Sets, set)
	}
	options, optionsErr := find[corev1.ConfigMap](ctx, p, p.OptionsName())
	if options != nil {
		release.Options = options.Data
	}
	service, serviceErr := find[corev1.Service](ctx, p, p.Name+"-nodes")
	if service != nil {
		release.Serial, _ = strconv.Atoi(service.Annotations[serialAnnotation]) // 0 if the chart has made it
		release.IsFromChart = release.Serial == 0
	}
	backup, err := find[appsv1.Deployment](ctx, p, p.BackupName())
	release.HasBackup = backup != nil
	return release, cmp.Or(optionsErr, serviceErr, err)
}
