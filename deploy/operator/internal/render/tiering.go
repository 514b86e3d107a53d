package render

import (
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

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
	if t.ClassName != "" {
		p.mount("tier", ephemeralVolume(t.ClassName, t.Quantity()))
	} else {
		p.mount("tier", corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: new(t.Quantity())}})
		p.requestDisk(t.Quantity()) // the scheduler ignores that limit
	}
	p.set("LOCKSTEPD_TIER_DIR", "/tier/node")
	p.set("LOCKSTEPD_TIER_SIZE", fmt.Sprint(t.FileBytes()))
	return checkImageScript
}

// toolVolume is $TMPDIR of backups and restores. They keep a scratch file there as a node does, and copies of a backup,
// so they get twice a node's volume.
func toolVolume(t *api.Tiering) corev1.VolumeSource {
	if t == nil || t.ClassName == "" {
		return corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	}
	size := t.Quantity()
	size.Add(t.Quantity())
	return ephemeralVolume(t.ClassName, size)
}

func ephemeralVolume(className string, size resource.Quantity) corev1.VolumeSource {
	claim := corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, StorageClassName: &className,
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: size}}}
	return corev1.VolumeSource{Ephemeral: &corev1.EphemeralVolumeSource{
		VolumeClaimTemplate: &corev1.PersistentVolumeClaimTemplate{Spec: claim}}}
}

// requestDisk keeps a request that the spec has.
func (p *pod) requestDisk(size resource.Quantity) {
	requests := corev1.ResourceList{corev1.ResourceEphemeralStorage: size}
	maps.Copy(requests, p.main().Resources.Requests)
	p.main().Resources.Requests = requests
}
