package controller

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/internal/render"
)

const recordKey = "record.json"

func (p *pass) loadRecord(ctx context.Context) (err error) {
	if p.secret, err = find[corev1.Secret](ctx, p, p.RecordName()); p.secret == nil {
		return err
	}
	if json.Unmarshal(p.secret.Data[recordKey], &p.Record) != nil || len(p.Record.Shards) == 0 {
		return fmt.Errorf("the Secret %s holds no record of a cluster", p.RecordName())
	}
	return nil
}

// saveRecord fails if the Secret has changed since loadRecord. The Secret has no owner, so it stays with the volumes.
func (p *pass) saveRecord(ctx context.Context) error {
	p.Record.Serial++
	text, err := json.Marshal(p.Record)
	if err != nil {
		return err
	}
	data := map[string][]byte{recordKey: text, render.BackupPasswordKey: []byte(p.Record.BackupPassword()),
		render.PasswordKey: []byte(p.Record.Password), render.UserPasswordKey: []byte(p.Record.UserPassword)}
	if p.secret == nil {
		p.secret = &corev1.Secret{ObjectMeta: render.Meta(&p.Cluster, p.RecordName()), Data: data}
		return p.kube.Create(ctx, p.secret)
	}
	p.secret.Data = data
	return p.kube.Update(ctx, p.secret)
}
