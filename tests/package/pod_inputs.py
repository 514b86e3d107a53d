"""What a pod gets from the API: variables, and files from Secrets, ConfigMaps, its own fields and its service account."""

import base64
import os
import re
import tempfile
from pathlib import Path


class Missing(Exception):
    """A container can't start until this exists."""


def expand(text, variables):
    """Replaces $(NAME) and $$, as Kubernetes does in commands and variables."""
    return re.sub(r"\$(?:(\$)|\(([^)]*)\))", lambda match: match[1] or variables.get(match[2], match[0]), text)


def publish(directory, files, group):
    """Replaces all files of a volume at once, through the link ..data. `files` is {path: (bytes, mode)}."""
    version = Path(tempfile.mkdtemp(prefix="..", dir=directory))
    version.chmod(0o755)
    for path, (content, mode) in files.items():
        (version / path).parent.mkdir(parents=True, exist_ok=True)
        (version / path).write_bytes(content)
        (version / path).chmod(mode | (0o440 if group else 0))
        os.chown(version / path, 0, group)
    (directory / "..next").symlink_to(version.name)
    (directory / "..next").replace(directory / "..data")
    wanted, linked = set(os.listdir(version)), {name for name in os.listdir(directory) if not name.startswith("..")}
    for name in wanted - linked:
        (directory / name).symlink_to("..data/" + name)
    for name in linked - wanted:
        (directory / name).unlink()


class Inputs:
    def __init__(self, kubelet, pod):
        self.kubelet, self.pod, self.tokens = kubelet, pod, {}

    def _data(self, kind, reference, keys=None):
        """{key: bytes} of a "secret" or a "configMap": all, or only these keys."""
        name = reference.get("name") or reference["secretName"]
        found = self.kubelet.sources[kind].get(self.pod.namespace, name)
        data = {key: base64.b64decode(value) if kind == "secret" else value.encode()
                for key, value in (found or {}).get("data", {}).items() if not keys or key in keys}
        if not reference.get("optional") and (not found or set(keys or []) - set(data)):
            raise Missing(f"{kind} {name} {keys or ''}")
        return data

    def _field(self, reference):
        path, _, key = reference["fieldPath"].removesuffix("']").partition("['")
        if path == "status.podIP":
            return self.pod.address
        part, field = path.split(".")
        return self.pod.object[part].get(field, {}).get(key, "") if key else self.pod.object[part][field]

    def variables(self, container):
        variables = {"HOSTNAME": self.pod.name, "KUBERNETES_SERVICE_HOST": self.kubelet.network.family.api_service,
                     "KUBERNETES_SERVICE_PORT": "443"}
        for source in container.get("envFrom", []):
            kind = "secret" if "secretRef" in source else "configMap"
            for key, value in self._data(kind, source[kind + "Ref"]).items():
                variables[source.get("prefix", "") + key] = value.decode()
        for entry in container.get("env", []):
            if "valueFrom" not in entry:
                variables[entry["name"]] = expand(entry.get("value", ""), variables)
            elif "fieldRef" in entry["valueFrom"]:
                variables[entry["name"]] = self._field(entry["valueFrom"]["fieldRef"])
            else:
                ((kind, reference),) = entry["valueFrom"].items()
                for value in self._data(kind.removesuffix("KeyRef"), reference, [reference["key"]]).values():
                    variables[entry["name"]] = value.decode()
        return variables

    def _token(self, audience):
        if audience not in self.tokens:
            account = self.pod.object["spec"]["serviceAccountName"]
            path = f"/api/v1/namespaces/{self.pod.namespace}/serviceaccounts/{account}/token"
            answer = self.kubelet.api.call_unless_gone("POST", path, {"spec": {"audiences": audience and [audience]}})
            if not answer:
                raise Missing("service account " + account)
            self.tokens[audience] = answer["status"]["token"].encode()
        return self.tokens[audience]

    def files(self, kind, source, mode=None):
        """Those of a volume, for publish()."""
        mode = source.get("defaultMode", mode)
        if kind == "projected":
            return {path: file for part in source["sources"] for pair in part.items()
                    for path, file in self.files(*pair, mode).items()}
        if kind == "serviceAccountToken":
            return {source["path"]: (self._token(source.get("audience")), mode)}
        if kind == "downwardAPI":
            return {item["path"]: (self._field(item["fieldRef"]).encode(), mode) for item in source["items"]}
        data = self._data(kind, source, [item["key"] for item in source.get("items", [])])
        items = source.get("items") or [{"key": key, "path": key} for key in data]
        return {item["path"]: (data[item["key"]], item.get("mode", mode)) for item in items if item["key"] in data}
