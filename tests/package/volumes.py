"""Stands in for a storage driver. A volume is a directory that every host can mount, and its size is only a number."""

import shutil

from control_plane import Mirror, path_of

CLASSES = {"standard": True, "offline": True, "fixed": False}  # whether their volumes can grow; offline: at a mount


class Volumes:
    def __init__(self, api, directory):
        self.api, self.dir, self.claims = api, directory, Mirror(api, "/api/v1/persistentvolumeclaims")
        directory.mkdir()
        for name, grows in CLASSES.items():
            default = {"storageclass.kubernetes.io/is-default-class": str(name == "standard").lower()}
            api.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {
                "metadata": {"name": name, "annotations": default}, "provisioner": "lockstep.test/directory",
                "allowVolumeExpansion": grows})

    def directory(self, claim):
        return self.dir / ("pvc-" + claim["metadata"]["uid"])

    def mount(self, claim):
        """Returns its directory."""
        self._expand(claim)
        return self.directory(claim)

    def _expand(self, claim):
        size = claim["spec"]["resources"]["requests"]
        if claim["status"].get("capacity", size) != size:
            self.api.call("PATCH", "/api/v1/persistentvolumes/" + self.directory(claim).name, {"spec": {"capacity": size}})
            self.api.call_unless_gone("PATCH", path_of("persistentvolumeclaims", claim) + "/status",
                                      {"metadata": {"uid": claim["metadata"]["uid"]}, "status": {"capacity": size}})

    def update(self):
        """Provisions, expands and reclaims."""
        claims = {self.directory(claim): claim for claim in self.claims.all()
                  if claim["spec"].get("storageClassName") in CLASSES}
        for directory, claim in claims.items():
            if not directory.exists():
                self._provision(directory, claim, claim["spec"]["resources"]["requests"])
            elif claim["spec"]["storageClassName"] != "offline":
                self._expand(claim)
        for directory in set(self.dir.iterdir()) - set(claims):
            shutil.rmtree(directory, ignore_errors=True)  # a pod that was deleted by force may still write

    def _provision(self, directory, claim, size):
        directory.mkdir()
        metadata, spec = claim["metadata"], claim["spec"]
        self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": directory.name}, "spec": {
            "claimRef": {"namespace": metadata["namespace"], "name": metadata["name"], "uid": metadata["uid"]},
            "storageClassName": spec["storageClassName"], "accessModes": spec["accessModes"], "capacity": size,
            "hostPath": {"path": str(directory)}}})
