apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [lockstep.internal_lockstepclusters.yaml, rbac.yaml, operator.yaml]
images:
  - name: lockstep-operator
    newName: registry.example.com/lockstep-operator # where you have pushed it
    newTag: 0.6.0
