package render

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

//go:embed restore.sh
var restoreScript string

// RestoreContainer names the init container whose termination message is the result of the restore.
const RestoreContainer = "restore"

// useRepository gives the pod access to a repository, and returns its name for `lockstep`.
func (p *pod) useRepository(c *state.Cluster, at api.Location) string {
	p.mount("scratch", toolVolume(c.Spec.Tiering))
	p.set("TMPDIR", "/scratch")
	if at.SecretName != "" {
		p.main().EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: ref(at.SecretName)}}}
	}
	if at.EncryptionSecretName != "" {
		p.mountSecret("encryption", at.EncryptionSecretName)
		p.set("LOCKSTEP_ENCRYPTION_KEY_FILE", "/encryption/backup.keys")
	}
	if at.ClaimName == "" {
		return at.Repository
	}
	p.mount("backup", corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: at.ClaimName}})
	return "/backup/repository"
}

// logInForBackups gives the pod its own user, and of the certificates only what it needs.
func (p *pod) logInForBackups(c *state.Cluster) {
	p.set("LOCKSTEP_USER", state.BackupUser)
	p.setSecret("LOCKSTEP_PASSWORD", c.RecordName(), BackupPasswordKey)
	if c.Spec.TLS == nil {
		return
	}
	p.set("LOCKSTEP_CACERT", "/tls/ca.crt")
	sources := []corev1.VolumeProjection{secretFiles(c.TLSName(), "ca.crt")}
	identity := c.Spec.TLS.ClientSecretName
	if c.BackupNeedsNodeKey() {
		identity = c.TLSName()
	}
	if identity != "" {
		sources = append(sources, secretFiles(identity, "tls.crt", "tls.key"))
		p.set("LOCKSTEP_CERT", "/tls/tls.crt")
		p.set("LOCKSTEP_KEY", "/tls/tls.key")
	}
	p.mount("tls", corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: sources, DefaultMode: new(int32(0o440))}})
}

func secretFiles(secret string, keys ...string) corev1.VolumeProjection {
	files := &corev1.SecretProjection{LocalObjectReference: ref(secret)}
	for _, key := range keys {
		files.Items = append(files.Items, corev1.KeyToPath{Key: key, Path: key})
	}
	return corev1.VolumeProjection{Secret: files}
}

func backup(c *state.Cluster) *appsv1.Deployment {
	p := newPod(c, "-backup", "backup")
	p.logInForBackups(c)
	// A new record has a new password, which reaches the variable only by a restart.
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, RevisionAnnotation, state.Hash(c.Record.BackupPassword()))
	repository := p.useRepository(c, c.Spec.Backup.Location)
	p.set("LOCKSTEP_ADDR", c.Address(0, 0)+","+c.Address(0, 1)+","+c.Address(0, 2))
	if c.Record.Rehearses {
		p.set("LOCKSTEP_REHEARSE_EVERY", "1d") // an option overrides it, and older images ignore it
	}
	p.run("lockstep", "autobackup", repository)
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Backup.Options)) {
		p.run("--" + name)
		if value := c.Spec.Backup.Options[name]; value != "" {
			p.run(string(value))
		}
	}
	check := &corev1.ExecAction{Command: []string{"lockstep", "autobackup", repository, "--status", "--quick"}}
	p.main().ReadinessProbe = &corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: check},
		PeriodSeconds: 20, TimeoutSeconds: 15, SuccessThreshold: 1, FailureThreshold: 3}
	return &appsv1.Deployment{ObjectMeta: Meta(c, c.BackupName()), Spec: appsv1.DeploymentSpec{
		Replicas: new(int32(1)),
		Strategy: appsv1.DeploymentStrategy{Type: appsv1.RecreateDeploymentStrategyType}, // a repository has one writer
		Selector: selector(c, "-backup"),
		Template: p.PodTemplateSpec,
	}}
}

// restorePod fills its volume, and then idles without becoming ready. Unlike a Job's pod, it keeps its host
// meanwhile, so that the volumes of a shard are provisioned on different hosts and zones.
func restorePod(c *state.Cluster, shard int) corev1.PodTemplateSpec {
	var nodes []string
	for number, record := range c.Record.Shards {
		for ordinal := range record.Pods {
			nodes = append(nodes, fmt.Sprintf("%d.%s=%s", ordinal+1, state.ShardName(number), c.Address(number, ordinal)))
		}
	}
	p := shardPod(c, shard, RestoreContainer)
	p.run("sh", "-c", restoreScript, "restore", p.useRepository(c, c.Record.Restore.Location),
		"--shard", state.ShardName(shard), "--nodes", strings.Join(nodes, ","))
	p.set("RESTORE_TIME", c.Record.Restore.Time)
	p.set("RESTORE_UUID", c.Record.Restored.UUID)
	p.set("RESTORE_DATA", c.Record.Restored.Data)
	p.main().TerminationMessagePath = "/tmp/result"

	idle := corev1.Container{Name: "idle", Image: c.Spec.Image, Command: []string{"sleep", "infinity"},
		SecurityContext: p.main().SecurityContext, Resources: p.main().Resources, ReadinessProbe: probe("/ready", 60, 1)}
	p.Spec.InitContainers, p.Spec.Containers = p.Spec.Containers, []corev1.Container{idle}
	p.Spec.TerminationGracePeriodSeconds = new(int64(1))
	return p.PodTemplateSpec
}
