package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"lockstep/operator/internal/render"
	"lockstep/operator/internal/state"
)

// Release has the objects that exist under the names of a resource.
type Release struct {
	Sets        []*appsv1.StatefulSet // by shard
	Options     map[string]string     // variables, if the operator has run these pods before
	HasBackup   bool
	IsFromChart bool
	Serial      int // of the record from which they were last written
}

// The operator sets these itself. The resource refuses the same names.
var ownOptions = strings.Fields(`id dir include bind port peer-port health-port health-tls member join spare spare-after
	shard-of wait-for-init requirepass tls-port tls-cert-file tls-key-file tls-ca-cert-file tier-dir tier-size`)

// A member's address holds its host twice, in a field of fixed size: struct config_member.
const hostLengthMax = 119

// Begin fills in the first record of a resource, which is founded, restored or adopted.
func Begin(w *state.World, release Release) error {
	// No Helm release has an underscore in its name, so none shares the label by which Services select their pods.
	w.Record = state.Record{Instance: "lockstep_" + w.Name, Serial: release.Serial,
		ClassName: w.Spec.Storage.ClassName, Restore: w.Spec.RestoreFrom, Rehearses: !w.Spec.Adopt,
		BaseOptions: map[string]string{"standalone": "yes", "sentinel-port": "26379"},
		Password:    w.Password, TLS: w.TLS, LoadedTLS: state.Hash(w.TLS), TrustedCA: w.TLS.CA}
	w.Record.Options = w.WantedOptions()
	if w.Spec.Adopt || w.Spec.RestoreFrom != nil { // the data has its own values of the cluster-wide options
		w.Record.PendingOptions = slices.Sorted(maps.Keys(w.Spec.Options))
	}
	switch {
	case w.Spec.Adopt && len(release.Sets) > 0:
		return adopt(w, release)
	case w.Spec.Adopt && len(w.Claims) > 0 && !release.IsFromChart:
		return adoptClaims(w)
	case w.Spec.Adopt:
		return fmt.Errorf("there is no StatefulSet %s to adopt", w.Name)
	case len(release.Sets) > 0:
		return fmt.Errorf("the StatefulSet %s exists: set adopt to take it over", w.Name)
	case len(w.Claims) > 0:
		return fmt.Errorf("claims data-%s-* exist, but not the Secret %s: set adopt to use their data", w.Name, w.RecordName())
	}
	w.Record.Shards = []state.ShardRecord{{Stage: state.Founding, Pods: w.Spec.Voters}}
	if w.Spec.RestoreFrom != nil {
		w.Record.Shards = slices.Repeat([]state.ShardRecord{{Stage: state.Restoring, Pods: w.Spec.Voters}}, w.Spec.Shards)
	}
	return nil
}

// CheckSpec refuses a spec with which the nodes would not start, or would lock the operator out.
func CheckSpec(w *state.World) error {
	if host := w.Host(w.Spec.Shards-1, w.Spec.Voters-1); len(host) > hostLengthMax {
		return fmt.Errorf("the host name %s has %d characters, and lockstepd takes at most %d: "+
			"use a shorter name or namespace, or fewer shards", host, len(host), hostLengthMax)
	}
	if w.Spec.Password == nil && strings.EqualFold(w.WantedOptions()["protected-mode"], "yes") {
		return errors.New("without password, the option protected-mode refuses all clients and the operator: remove it")
	}
	limit, isLimited := w.Spec.Resources.Limits[corev1.ResourceEphemeralStorage]
	if t := w.Spec.Tiering; t != nil && t.ClassName == "" && isLimited && limit.Cmp(t.Quantity()) < 0 {
		return errors.New("the scratch volume counts as ephemeral-storage: " +
			"raise that limit in resources to tiering.size, or set tiering.className")
	}
	return nil
}

// CheckRecord refuses a spec that contradicts the record, which may be left from a deleted resource.
func CheckRecord(w *state.World) error {
	spec, r := w.Spec, w.Record
	for _, field := range []struct {
		name    string
		differs bool
	}{
		{"password", (spec.Password != nil) != (r.Password != "")},
		{"tls", (spec.TLS != nil) != (r.TLS.Cert != "")},
		{"restoreFrom", spec.RestoreFrom != nil && !ptr.Equal(spec.RestoreFrom, r.Restore)},
		{"storage.className", spec.Storage.ClassName != "" && spec.Storage.ClassName != r.ClassName},
	} {
		if field.differs {
			return fmt.Errorf("%s differs from the cluster that the Secret %s records", field.name, w.RecordName())
		}
	}
	for _, name := range []string{"cluster-name", "clock-rate-error-ppm", "heartbeat-ms"} {
		if w.WantedOptions()[name] != r.Options[name] {
			return fmt.Errorf("the option %s was fixed when the cluster was founded: keep %s", name, cmp.Or(r.Options[name], "it unset"))
		}
	}
	return nil
}

// CheckObjects refuses a record that lags behind the objects. Writing them from it could stop the pods of voters.
func CheckObjects(w *state.World, release Release) error {
	if release.Serial > w.Record.Serial {
		return fmt.Errorf("the Secret %s is outdated: delete it, and set adopt", w.RecordName())
	}
	for number, set := range release.Sets[:min(len(release.Sets), len(w.Record.Shards))] {
		s := w.Record.Shards[number]
		if set.Labels[render.InstanceLabel] == w.Record.Instance && int(*set.Spec.Replicas) > max(s.Pods, s.Leaving+1) {
			return fmt.Errorf("the StatefulSet %s has %d replicas: remove the members that you have added, and scale it back to %d",
				set.Name, *set.Spec.Replicas, s.Pods)
		}
	}
	return nil
}

// adoptClaims starts a cluster of which only the volumes are left. Its shards are never founded again.
func adoptClaims(w *state.World) error {
	var found, wanted []string
	for _, claim := range slices.Concat(slices.Collect(maps.Values(w.Claims))...) {
		found = append(found, claim.Name)
	}
	for shard := range w.Spec.Shards {
		w.Record.Shards = append(w.Record.Shards, state.ShardRecord{Stage: state.Serving, Pods: w.Spec.Voters})
		for ordinal := range w.Spec.Voters {
			wanted = append(wanted, "data-"+w.PodName(shard, ordinal))
		}
	}
	slices.Sort(found)
	for _, name := range slices.Concat(found, wanted) {
		if !slices.Contains(found, name) || !slices.Contains(wanted, name) {
			return fmt.Errorf("shards and voters must match the existing claims, but differ in %s", name)
		}
	}
	w.Record.Instance = cmp.Or(w.Claims[0][0].Labels[render.InstanceLabel], w.Record.Instance)
	return nil
}

// adopt demands a spec that describes the release, so that an omitted field removes nothing.
func adopt(w *state.World, release Release) error {
	if len(release.Sets) != w.Spec.Shards {
		return fmt.Errorf("the release has %d shards: adopt it with that number", len(release.Sets))
	}
	if release.HasBackup && w.Spec.Backup == nil {
		return errors.New("the release has backups: adopt it with backup")
	}
	for number, set := range release.Sets {
		if err := checkSet(w, number, set); err != nil {
			return fmt.Errorf("the StatefulSet %s %w", set.Name, err)
		}
		w.Record.Shards = append(w.Record.Shards, state.ShardRecord{Stage: state.Serving, Pods: w.Spec.Voters})
	}
	first, variables, options := release.Sets[0].Spec, map[string]string{}, map[string]string{}
	maps.Copy(variables, release.Options)
	for _, v := range first.Template.Spec.Containers[0].Env {
		variables[v.Name] = strings.ReplaceAll(v.Value, "$$", "$") // as the kubelet does
	}
	for name, value := range variables {
		name, isOption := strings.CutPrefix(name, "LOCKSTEPD_")
		if name = strings.ToLower(strings.ReplaceAll(name, "_", "-")); isOption && !slices.Contains(ownOptions, name) {
			options[name] = value
		}
	}
	// The field memcached owns these options from now on, so that removing it closes the port.
	base := maps.Clone(options)
	maps.DeleteFunc(base, func(name, _ string) bool { return strings.HasPrefix(name, "memcached-") })
	wanted := w.Spec.Memcached.Options()
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if _, isKept := base[name]; !isKept && wanted[name] != options[name] {
			return fmt.Errorf("the release has %s %s: adopt it with the same value in memcached", name, options[name])
		}
	}
	w.Record.BaseOptions, w.Record.Options = base, options
	w.Record.Instance = first.Selector.MatchLabels[render.InstanceLabel]
	w.Record.ClassName = cmp.Or(ptr.Deref(first.VolumeClaimTemplates[0].Spec.StorageClassName, ""), w.Record.ClassName)
	return nil
}

func checkSet(w *state.World, number int, set *appsv1.StatefulSet) error {
	pod, env := set.Spec.Template.Spec, map[string]corev1.EnvVar{}
	for _, v := range pod.Containers[0].Env {
		env[v.Name] = v
	}
	memory, wanted := pod.Containers[0].Resources.Limits.Memory(), w.Spec.Resources.Limits.Memory()
	tierBytes, _ := strconv.ParseInt(env["LOCKSTEPD_TIER_SIZE"].Value, 10, 64) // 0 without tiering
	switch {
	case set.Spec.Selector.MatchLabels[render.NameLabel] != "lockstep"+state.Suffix(number),
		len(set.Spec.VolumeClaimTemplates) != 1, env["SPARE"].Value == "", env["LOCKSTEPD_DIR"].Value != "/data/node":
		return errors.New("is not from Lockstep's chart 0.4.0 or later")
	case strings.Contains(env["SPARE"].Value, " "):
		return errors.New("has a region, which the operator does not support")
	case int(*set.Spec.Replicas) != w.Spec.Voters:
		return fmt.Errorf("has %d replicas: adopt it with as many voters", *set.Spec.Replicas)
	case set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().Cmp(w.Spec.Storage.Quantity()) > 0:
		return errors.New("has larger volumes than storage.size")
	case !wanted.IsZero() && (memory.IsZero() || wanted.Cmp(*memory) < 0):
		return errors.New("has more memory than resources gives")
	case tierBytes > 0 && (w.Spec.Tiering == nil || w.Spec.Tiering.FileBytes() < tierBytes):
		return errors.New("has larger scratch volumes than tiering.size gives")
	case !hasSamePassword(w, env["LOCKSTEPD_REQUIREPASS"]):
		return errors.New("differs in password: name the same Secret and key")
	case !hasSameTLS(w, pod.Volumes):
		return errors.New("differs in tls: name the same Secret")
	}
	return nil
}

func hasSamePassword(w *state.World, v corev1.EnvVar) bool {
	wanted := w.Spec.Password
	if wanted == nil {
		return v.Name == ""
	}
	if v.ValueFrom == nil || v.ValueFrom.SecretKeyRef == nil {
		return v.Value == w.Password
	}
	ref := v.ValueFrom.SecretKeyRef
	return ref.Name == w.RecordName() || ref.Name == wanted.SecretName && ref.Key == wanted.Key
}

func hasSameTLS(w *state.World, volumes []corev1.Volume) bool {
	for _, v := range volumes {
		if v.Name == "tls" && v.Secret != nil {
			return w.Spec.TLS != nil && (v.Secret.SecretName == w.Spec.TLS.SecretName || v.Secret.SecretName == w.TLSName())
		}
	}
	return w.Spec.TLS == nil
}
