apiVersion: v1
kind: Namespace
metadata:
  name: websites
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: operator
  namespace: websites
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: website-operator
rules:
  - apiGroups: [example.com]
    resources: [websites]
    verbs: [get, list, watch, patch]
  - apiGroups: [example.com]
    resources: [websites/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [configmaps, services]
    verbs: [get, create, patch]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: website-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: website-operator
subjects:
  - kind: ServiceAccount
    name: operator
    namespace: websites
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: operator-election
  namespace: websites
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: operator-election
  namespace: websites
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: operator-election
subjects:
  - kind: ServiceAccount
    name: operator
    namespace: websites
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: operator
  namespace: websites
  labels:
    app: operator
spec:
  # One pod is the leader; the other is a standby.
  replicas: 2
  selector:
    matchLabels:
      app: operator
  template:
    metadata:
      labels:
        app: operator
    spec:
      serviceAccountName: operator
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
      containers:
        - name: operator
          image: trireme.local/website-operator:1
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          resources:
            requests:
              cpu: 20m
              memory: 64Mi
            limits:
              memory: 192Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
