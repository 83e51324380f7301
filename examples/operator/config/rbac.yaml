# For --service-account default/operator
apiVersion: v1
kind: ServiceAccount
metadata: { name: operator, namespace: default }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: operator }
rules:
  - { apiGroups: [example.com], resources: [databases, databases/status], verbs: [get, list, watch, update, patch] }
  - { apiGroups: [''], resources: [pods], verbs: [get, list, watch, create] }
  - { apiGroups: [''], resources: [secrets, services], verbs: [get, create] }
  - { apiGroups: [''], resources: [persistentvolumeclaims], verbs: [get, create, delete] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: operator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: operator }
subjects: [{ kind: ServiceAccount, name: operator, namespace: default }]
