apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The CRD in this folder is left out: all namespaces share it, and deleting it deletes all their clusters.
resources: [rbac.yaml, operator.yaml]
images:
  - name: lockstep-operator
    newName: registry.example.com/lockstep-operator # where you have pushed it
    newTag: 0.7.0
