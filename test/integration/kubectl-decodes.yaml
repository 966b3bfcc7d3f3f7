# A valid object of each kind for which the empty object is not valid. A key is a kind, or its apiVersion and kind.
Pod:
  spec: &pod
    containers: [{ name: a, image: a }]
    restartPolicy: Never
    tolerations: [{ operator: Exists, effect: NoExecute }]
PodTemplate:
  template: &template { metadata: { labels: &labels { a: a } }, spec: { containers: [{ name: a, image: a }] } }
ReplicationController: { spec: { template: *template } }
Deployment: &workload { spec: { selector: { matchLabels: *labels }, template: *template } }
ReplicaSet: *workload
DaemonSet: *workload
StatefulSet: *workload
ControllerRevision: { data: {}, revision: 1 }
Job: &job { spec: { template: { spec: *pod } } }
CronJob: { spec: { schedule: "@daily", jobTemplate: *job } }
HorizontalPodAutoscaler:
  { spec: { scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: a }, maxReplicas: 2 } }
Event: { involvedObject: &object { kind: Pod, name: a, namespace: default } }
events.k8s.io/v1 Event:
  {
    regarding: *object,
    eventTime: "2026-01-01T00:00:00.000000Z",
    type: Normal,
    action: A,
    reason: A,
    reportingController: a.io/a,
    reportingInstance: a,
  }
Service: { spec: { ports: [{ port: 80 }] } }
EndpointSlice: { addressType: IPv4, endpoints: [{ addresses: [10.0.0.1] }] }
Ingress: { spec: { defaultBackend: { service: { name: a, port: { number: 80 } } } } }
IngressClass: { spec: { controller: a.io/a } }
ServiceCIDR: { spec: { cidrs: [10.97.0.0/24] } }
IPAddress: { spec: { parentRef: { resource: services, name: a } } }
PersistentVolume: { spec: { accessModes: [ReadWriteOnce], capacity: { storage: 1Gi }, hostPath: { path: /a } } }
PersistentVolumeClaim: { spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }
LimitRange: { spec: { limits: [{ type: Container }] } }
StorageClass: { provisioner: a.io/a }
CSIStorageCapacity: { storageClassName: a }
VolumeAttachment: { spec: { attacher: a, nodeName: a, source: { persistentVolumeName: a } } }
VolumeAttributesClass: { driverName: a, parameters: { a: a } }
RoleBinding: &binding { roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view } }
ClusterRoleBinding: *binding
RuntimeClass: { handler: a }
CertificateSigningRequest:
  spec:
    signerName: a.io/a
    usages: [client auth]
    request: |
      LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIRk1HNENBUUF3RERFS01BZ0dBMVVFQXd3QllUQlpNQk1HQnlxR1NNNDlB
      Z0VHQ0NxR1NNNDlBd0VIQTBJQQpCQnJlSDVsdFowc2ltZTlGT082ZGFhbXE5RDN3YVRuUXNlbmNaS2xuR2xVek5laXErOHQvK0FxUCtHWk5N
      SEU3CmVnWHFxWVRlSFpJRndFUEtQTWNTNEc2Z0FEQUtCZ2dxaGtqT1BRUURBZ05IQURCRUFpQUIxZ0NZRS9YVFNoVW8KeFBvUTJYbUtrcjBB
      WGNkeXpCUjkvVDRsTHBxbk9RSWdkYk5HRDF2RXpGOEc3OHZiQXJYT3ZQNE9iWWh3Q2FkUQpxVjdLOGxHdFpwZz0KLS0tLS1FTkQgQ0VSVElG
      SUNBVEUgUkVRVUVTVC0tLS0tCg==
FlowSchema: { spec: { priorityLevelConfiguration: { name: a } } }
PriorityLevelConfiguration: { spec: { type: Limited, limited: { limitResponse: { type: Queue, queuing: {} } } } }
ValidatingWebhookConfiguration: &webhooks
  webhooks:
    [{ name: a.a.io, sideEffects: None, admissionReviewVersions: [v1], clientConfig: { url: "https://127.0.0.1" } }]
MutatingWebhookConfiguration: *webhooks
ValidatingAdmissionPolicy:
  spec:
    validations: [{ expression: "true" }]
    matchConstraints: { resourceRules: [{ apiGroups: [a], apiVersions: [v1], resources: [a], operations: [CREATE] }] }
ValidatingAdmissionPolicyBinding: { spec: { policyName: a, validationActions: [Warn] } }
MutatingAdmissionPolicy:
  spec:
    reinvocationPolicy: Never
    mutations: [{ patchType: ApplyConfiguration, applyConfiguration: { expression: "Object{}" } }]
    matchConstraints: { resourceRules: [{ apiGroups: [a], apiVersions: [v1], resources: [a], operations: [CREATE] }] }
MutatingAdmissionPolicyBinding: { spec: { policyName: a } }
ResourceClaim: &claim { spec: { devices: { requests: [{ name: a, exactly: { deviceClassName: a } }] } } }
ResourceClaimTemplate: { spec: *claim }
ResourceSlice: { spec: { driver: a.io, nodeName: a, pool: { name: a, resourceSliceCount: 1 }, devices: [{ name: a }] } }
