"""The operator's Go tests, and what the API server refuses by the rules of the resource."""

import os
import subprocess

from control_plane import ApiError
from harness import expect, test
from on_kubernetes import kubernetes_test
from operator_driver import RESOURCES, SOURCE, install_crd, manifest

BUCKET = {"repository": "s3://bucket/a/"}
WRONG_SPECS = [
    ({"voters": 4}, "voters must be 3, 5 or 7"),
    ({"shards": 0}, "greater than or equal to 1"),
    ({"storage": {"size": "ten"}}, "such as 10Gi"),
    ({"options": {"requirepass": "x"}}, "the operator sets the options"),
    ({"options": {"tier-dir": "/data/tier"}}, "give tiering.size"),
    ({"tiering": {"size": "100Mi"}}, "such as 100Gi"),
    ({"options": {"memcached-port": "11211"}}, "give the field memcached"),
    ({"memcached": {"user": "web"}}, "memcached.port: Required"),
    ({"options": {"maxmemory": "1gb\n2gb"}}, "should match"),
    ({"together": ["a", "ab"]}, "no prefix may begin with another"),
    ({"backup": {}}, "either repository or claimName"),
    ({"restoreFrom": BUCKET | {"claimName": "a"}}, "either repository or claimName"),
    ({"backup": {"repository": "/mnt"}}, "s3://BUCKET/PREFIX/"),
    ({"backup": BUCKET, "restoreFrom": BUCKET}, "a backup repository of its own"),
    ({"restoreFrom": BUCKET | {"time": "yesterday"}}, "date-time"),
    ({"restoreFrom": BUCKET, "adopt": True}, "exclude each other"),
    ({"podTemplate": {"labels": {"lockstep/cluster": "other"}}}, "the labels that select pods"),
]
WRONG_EDITS = [
    ({"storage": {"size": "9000Mi"}}, "volumes can't shrink"),
    ({"storage": {"className": "fast"}}, "className can't be changed"),
    ({"tls": {"secretName": "a"}}, "tls can't be switched"),
    ({"password": None}, "not added or removed"),
    ({"restoreFrom": BUCKET}, "restore into a new cluster"),
    ({"together": ["a"]}, "together is fixed"),
    ({"options": {"cluster-name": "other"}}, "cluster-name can't be changed"),
]


@test
def operator_passes_its_unit_tests():
    done = subprocess.run(["go", "test", "./..."], cwd=SOURCE, env=dict(os.environ, CGO_ENABLED="0"), text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    expect(done.returncode == 0, "go test: %s", done.stdout)


@kubernetes_test(hosts=0)
def invalid_resources_are_refused_with_the_reason(kube):
    def expect_refusal(reason, *request):
        try:
            answer = f"accepted: {kube.api.call(*request)['metadata']['name']}"
        except ApiError as error:
            answer = str(error)
        expect(reason in answer, "%s: %s", request, answer)

    install_crd(kube)
    for name, reason in ("a" * 44, "at most 43"), ("a.b", "letters, digits"), ("a-shard-1", "must not end in"):
        expect_refusal(reason, "POST", RESOURCES, manifest(name))
    for spec, reason in WRONG_SPECS:
        expect_refusal(reason, "POST", RESOURCES, manifest("a", **spec))
    kube.apply(manifest("a", shards=2, password={"secretName": "a"}))
    kube.api.call("PATCH", RESOURCES + "/a/status", {"status": {"storageSize": "10Gi"}})
    for spec, reason in WRONG_EDITS:
        expect_refusal(reason, "PATCH", RESOURCES + "/a", {"spec": spec})
    examples = (SOURCE.parent.parent / "docs/guides/operator.md").read_text().split("```yaml left out\n")[1:]
    expect(examples, "the guide has no examples")
    for example in examples:
        kube.kubectl("apply", "--dry-run=server", "--filename=-", input=example.partition("```")[0])
