package plan

import (
	"encoding/json"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/render"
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
		w.Record.Shards, w.Record.HasUser = settled(1, 3).Record.Shards, true
		objects, _ := render.Objects(&w.Cluster)
		text, err := json.Marshal(objects)
		if err != nil || !strings.Contains(string(text), "autobackup") ||
			strings.Contains(string(text), "LOCKSTEP_REHEARSE_EVERY") != wanted {
			t.Errorf("%s: %v %s", origin, err, text)
		}
	}
}
