package plan

import (
	"encoding/json"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

func TestOnlyANewClusterRehearsesRestoresByDefault(t *testing.T) {
	for origin, wanted := range map[string]bool{"founded": true, "adopted": false, "an earlier operator": false} {
		w := settled(1, 3)
		w.Spec.Backup = &api.Backup{Location: api.Location{Repository: "s3://b/p/"}}
		var err error
		switch origin {
		case "founded":
			w.Claims = nil
			err = Begin(w.World, Release{})
		case "adopted":
			w.Spec.Adopt = true
			err = Begin(w.World, Release{Sets: []*appsv1.StatefulSet{w.Shards[0].Set}})
		}
		if err != nil {
			t.Fatal(origin, err)
		}
		w.Record.Shards, w.Record.HasBackupUser = settled(1, 3).Record.Shards, true
		objects, _ := render.Objects(&w.Cluster)
		text, err := json.Marshal(objects)
		if err != nil || !strings.Contains(string(text), "autobackup") ||
			strings.Contains(string(text), "LOCKSTEP_REHEARSE_EVERY") != wanted {
			t.Errorf("%s: %v %s", origin, err, text)
		}
	}
}

// backupPod returns the template as JSON, or "" if the operator neither writes nor deletes the Deployment.
func (w world) backupPod(t *testing.T) string {
	wanted, unwanted := render.Objects(&w.Cluster)
	for _, object := range append(wanted, unwanted...) {
		if deployment, ok := object.(*appsv1.Deployment); ok {
			text, err := json.Marshal(deployment.Spec.Template)
			if err != nil {
				t.Fatal(err)
			}
			return string(text)
		}
	}
	return ""
}

func TestAnOlderBackupPodStaysUntilItsUserExists(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Backup = &api.Backup{Location: api.Location{ClaimName: "b"}}
	if pod := w.backupPod(t); pod != "" {
		t.Fatal(pod)
	}
	w.expect(t, CreateBackupUser, state.BackupUser)
	w.expectDone(t)
	if pod := w.backupPod(t); !strings.Contains(pod, render.BackupPasswordKey) || strings.Contains(pod, render.UserPasswordKey) {
		t.Fatal(pod)
	}
}

func TestTheBackupPodGetsTheNodesKeyOnlyIfNothingElseWorks(t *testing.T) {
	for _, test := range []struct{ clientSecret, option, pending, keyFrom string }{
		{keyFrom: "c-mounted-tls"},
		{clientSecret: "client", keyFrom: "client"},
		{option: "no"},
		{option: "optional"},
		{option: "no", pending: "tls-auth-clients", keyFrom: "c-mounted-tls"},
	} {
		w := settled(1, 3)
		w.Spec.Backup, w.Spec.TLS = &api.Backup{}, &api.TLS{ClientSecretName: test.clientSecret}
		w.Record.Options, w.Record.PendingOptions = map[string]string{"tls-auth-clients": test.option}, []string{test.pending}
		w.Record.HasBackupUser = true
		pod := w.backupPod(t)
		if strings.Contains(pod, "tls.key") != (test.keyFrom != "") ||
			test.keyFrom != "" && !strings.Contains(pod, `"name":"`+test.keyFrom+`","items":[{"key":"tls.crt"`) {
			t.Errorf("%+v: %s", test, pod)
		}
	}
}
