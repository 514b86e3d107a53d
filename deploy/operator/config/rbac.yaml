# The operator has permissions only in its own namespace.
apiVersion: v1
kind: ServiceAccount
metadata: {name: lockstep-operator}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: lockstep-operator}
rules:
  - {apiGroups: [lockstep.internal], resources: [lockstepclusters], verbs: [get, list, watch]}
  - {apiGroups: [lockstep.internal], resources: [lockstepclusters/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, patch, delete]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [services, configmaps], verbs: [get, create, update, delete]}
  - {apiGroups: [apps], resources: [statefulsets, deployments], verbs: [get, create, update, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, update, delete]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, create, update, delete]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [lockstep-operator], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: lockstep-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: lockstep-operator}
subjects: [{kind: ServiceAccount, name: lockstep-operator}]
