# The rights that `kubectl holdfast` needs in the cell's namespace. See docs/kubernetes.md.
# They give full control of the cell, and of any other pod in that namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-operator
rules:
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [get, list, delete]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, patch, delete]}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [holdfast-tls, holdfast-backup-tls]
    verbs: [get]
  - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [patch]}
  # The objects of statefulset.yaml.
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, create, patch]}
  - {apiGroups: [""], resources: [services], verbs: [get, create, patch]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch]}
