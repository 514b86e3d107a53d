package render

import (
	_ "embed"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"lockstep/operator/internal/state"
)

//go:embed start.sh
var startScript string

//go:embed stop.sh
var stopScript string

// NodeContainer names the container that runs lockstepd.
const NodeContainer = "lockstep"

// shardPod has the placement and the volumes of a shard's pods.
func shardPod(c *state.Cluster, shard int, container string) *pod {
	p, peers := newPod(c, state.Suffix(shard), container), selector(c, state.Suffix(shard))
	p.Labels[clusterLabel] = c.Name
	metav1.SetMetaDataAnnotation(&p.ObjectMeta, RevisionAnnotation, c.Revision())

	hosts, apart := corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: peers}, &corev1.PodAntiAffinity{}
	if c.Spec.PodTemplate.AntiAffinity == "preferred" {
		apart.PreferredDuringSchedulingIgnoredDuringExecution = []corev1.WeightedPodAffinityTerm{
			{Weight: 100, PodAffinityTerm: hosts}}
	} else {
		apart.RequiredDuringSchedulingIgnoredDuringExecution = []corev1.PodAffinityTerm{hosts}
	}
	zones := corev1.TopologySpreadConstraint{TopologyKey: corev1.LabelTopologyZone, LabelSelector: peers, MaxSkew: 1,
		WhenUnsatisfiable: corev1.ScheduleAnyway}
	if c.Spec.PodTemplate.ZoneSpread == "required" {
		zones.WhenUnsatisfiable = corev1.DoNotSchedule
	}
	p.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: apart}
	p.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{zones}

	p.main().VolumeMounts = append(p.main().VolumeMounts, corev1.VolumeMount{Name: "data", MountPath: "/data"})
	p.mount("tmp", corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{ // the configuration holds the password
		Medium: corev1.StorageMediumMemory, SizeLimit: new(resource.MustParse("1Mi"))}})
	return p
}

func nodePod(c *state.Cluster, shard int) corev1.PodTemplateSpec {
	p := shardPod(c, shard, NodeContainer)
	p.run("sh", "-c", prepareTiering(c.Spec.Tiering, p)+prepareRecovery(c, shard, p)+startScript)
	p.logInAsOperator(c)
	setNodeVariables(c, shard, p)
	p.Spec.TerminationGracePeriodSeconds = new(int64(300))
	node := p.main()
	node.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{
		Exec: &corev1.ExecAction{Command: []string{"sh", "-c", stopScript}}}}
	for _, port := range ports(c, "redis", "nodes", "health", "memcached") {
		node.Ports = append(node.Ports, corev1.ContainerPort{Name: port.Name, ContainerPort: port.Port})
	}
	node.StartupProbe = probe("/live", 1, 1800) // it is closed while the node reads its log
	node.LivenessProbe = probe("/live", 5, 6)
	// A node that hangs helps no majority, even if the hook can't tell.
	node.LivenessProbe.TerminationGracePeriodSeconds = new(int64(30))
	node.ReadinessProbe = probe("/ready", 1, 2)
	return p.PodTemplateSpec
}

func setNodeVariables(c *state.Cluster, shard int, p *pod) {
	p.main().EnvFrom = []corev1.EnvFromSource{
		{ConfigMapRef: &corev1.ConfigMapEnvSource{LocalObjectReference: ref(c.OptionsName())}}}
	p.setFrom("FOUNDERS", corev1.EnvVarSource{ConfigMapKeyRef: &corev1.ConfigMapKeySelector{
		LocalObjectReference: ref(c.SetName(shard)), Key: "founders"}})
	address := "$(POD_NAME)." + c.Domain(shard) + ":7379"
	p.set("SPARE", address)
	p.set("JOIN", fmt.Sprintf("%s-ready.%s.svc:7379", c.SetName(shard), c.Namespace))
	if shard > 0 {
		p.set("SHARD_OF", fmt.Sprintf("%s-ready.%s.svc:7379", c.Name, c.Namespace))
	}
	p.set("LOCKSTEP_ADDR", address)
	p.set("PEERS", c.Address(shard, 0)+","+c.Address(shard, 1)+","+c.Address(shard, 2))
	p.setFrom("POD_HOST", corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"}})
	// Kubernetes 1.35 copies this label from the pod's node. Without the label, the variable is empty.
	p.setFrom("POD_ZONE", corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{
		FieldPath: "metadata.labels['" + corev1.LabelTopologyZone + "']"}})
	p.set("LOCKSTEP_LAUNCHER", "kubernetes")
	p.set("LOCKSTEPD_DIR", "/data/node")
	p.set("LOCKSTEPD_BIND", "* -::*") // IPv6, too, if the kernel has it
	p.set("LOCKSTEPD_HEALTH_PORT", "8379")
	p.set("LOCKSTEPD_HEALTH_TLS", "no")
	p.set("LOCKSTEPD_SPARE_AFTER", "31536000") // a pod replaces only its own predecessor, which needs no timeout
	if c.Spec.Password != nil {
		p.setSecret("LOCKSTEPD_REQUIREPASS", c.RecordName(), PasswordKey)
	}
	if c.Spec.TLS != nil {
		p.set("LOCKSTEPD_TLS_PORT", "7379")
		p.set("LOCKSTEPD_TLS_CERT_FILE", "/tls/tls.crt")
		p.set("LOCKSTEPD_TLS_KEY_FILE", "/tls/tls.key")
		p.set("LOCKSTEPD_TLS_CA_CERT_FILE", "/tls/ca.crt")
	}
}

func probe(path string, periodSeconds, failures int32) *corev1.Probe {
	return &corev1.Probe{PeriodSeconds: periodSeconds, FailureThreshold: failures, TimeoutSeconds: 1, SuccessThreshold: 1,
		ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: path, Port: intstr.FromInt32(8379)}}}
}
