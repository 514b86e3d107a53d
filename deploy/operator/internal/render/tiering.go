package render

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"lockstep/operator/api"
)

const checkImageScript = `if ! lockstepd --help | grep -q -e --tier-dir; then
    echo "tiering needs an image of 0.6.0 or later: upgrade the image, or remove tiering" >&2
    exit 78
fi
`

// prepareTiering gives a node its scratch volume, and returns the script that runs before the node.
func prepareTiering(t *api.Tiering, p *pod) string {
	if t == nil {
		return ""
	}
	p.mountScratch("tier", t)
	p.set("LOCKSTEPD_TIER_DIR", "/tier/node")
	p.set("LOCKSTEPD_TIER_SIZE", fmt.Sprint(t.FileBytes()))
	return checkImageScript
}

func (p *pod) mountScratch(name string, t *api.Tiering) {
	if t.ClassName != "" {
		claim := corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: new(t.ClassName),
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: t.Quantity()}}}
		p.mount(name, corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{
			VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: claim}}})
		return
	}
	p.mount(name, corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: new(t.Quantity())}})
	// The scheduler ignores that limit, so the pod requests the space.
	resources := &p.main().Resources
	if resources.Requests == nil {
		resources.Requests = corev1.ResourceList{}
	}
	if _, isGiven := resources.Requests[corev1.ResourceEphemeralStorage]; !isGiven {
		resources.Requests[corev1.ResourceEphemeralStorage] = t.Quantity()
	}
}
