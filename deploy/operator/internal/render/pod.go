package render

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"lockstep/operator/internal/state"
)

// pod builds a template with one container, which passes restricted Pod Security and has no credentials yet.
type pod struct{ corev1.PodTemplateSpec }

func newPod(c *state.Cluster, suffix, container string) *pod {
	t, user := c.Spec.PodTemplate.DeepCopy(), new(int64(7379))
	p := &pod{corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: labels.Merge(t.Labels, selector(c, suffix).MatchLabels), Annotations: t.Annotations},
		Spec: corev1.PodSpec{
			AutomountServiceAccountToken: new(false), EnableServiceLinks: new(false),
			ServiceAccountName: t.ServiceAccountName, PriorityClassName: t.PriorityClassName,
			ImagePullSecrets: t.ImagePullSecrets, NodeSelector: t.NodeSelector, Tolerations: t.Tolerations,
			SecurityContext: &corev1.PodSecurityContext{RunAsNonRoot: new(true), RunAsUser: user, RunAsGroup: user, FSGroup: user,
				FSGroupChangePolicy: new(corev1.FSGroupChangeOnRootMismatch),
				SeccompProfile:      &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
			Containers: []corev1.Container{{
				Name: container, Image: c.Spec.Image, Resources: *c.Spec.Resources.DeepCopy(),
				TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
				SecurityContext: &corev1.SecurityContext{AllowPrivilegeEscalation: new(false), ReadOnlyRootFilesystem: new(true),
					Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}}}},
		}}}
	p.setFrom("POD_NAME", corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}})
	return p
}

// logInAsOperator lets `lockstep` do everything.
func (p *pod) logInAsOperator(c *state.Cluster) {
	p.set("LOCKSTEP_USER", state.User)
	p.setSecret("LOCKSTEP_PASSWORD", c.RecordName(), UserPasswordKey)
	if c.Spec.TLS != nil {
		p.mountSecret("tls", c.TLSName())
		p.set("LOCKSTEP_CERT", "/tls/tls.crt")
		p.set("LOCKSTEP_KEY", "/tls/tls.key")
		p.set("LOCKSTEP_CACERT", "/tls/ca.crt")
	}
}

func (p *pod) main() *corev1.Container { return &p.Spec.Containers[0] }

func (p *pod) set(name, value string) {
	p.main().Env = append(p.main().Env, corev1.EnvVar{Name: name, Value: value})
}

func (p *pod) setFrom(name string, source corev1.EnvVarSource) {
	p.main().Env = append(p.main().Env, corev1.EnvVar{Name: name, ValueFrom: &source})
}

func (p *pod) setSecret(name, secret, key string) {
	p.setFrom(name, corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: ref(secret), Key: key}})
}

// mount puts a volume at /name.
func (p *pod) mount(name string, source corev1.VolumeSource) {
	p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: name, VolumeSource: source})
	p.main().VolumeMounts = append(p.main().VolumeMounts, corev1.VolumeMount{Name: name, MountPath: "/" + name})
}

func (p *pod) mountSecret(name, secret string) {
	p.mount(name, corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: secret, DefaultMode: new(int32(0o440))}})
}

// run appends words to the command, protected from the expansion of $(NAME) and $$.
func (p *pod) run(words ...string) {
	for _, word := range words {
		p.main().Command = append(p.main().Command, strings.ReplaceAll(word, "$", "$$"))
	}
}

func ref(name string) corev1.LocalObjectReference { return corev1.LocalObjectReference{Name: name} }
