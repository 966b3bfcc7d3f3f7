- file: services/apiserver/src/admission/plugins/single-writer.ts
  destroys: a database, by a second server on its volume
  test: services/apiserver/src/admission/plugins/single-writer.test.ts
  guards:
    - it: gets a second pod only with the annotation
      code: "if (isWorse && "
      without: "if (false && "
- file: services/controllers/src/workloads/replicaset/decide.ts
  destroys: a database, by a second server beside one that terminates
  test: services/controllers/src/workloads/replicaset/decide.test.ts
  guards:
    - it: writer of a volume, a terminating pod
      code: " && !mustWait"
      without: ""
- file: libs/contracts/src/leaving.ts
  destroys: a database, by a replacement beside a pod that is marked as leaving
  test: services/controllers/src/workloads/replicaset/decide.test.ts
  guards:
    - it: gets no second writer of its volume
      code: " || !isMovable(pod)"
      without: ""
- file: services/node-agent/src/node/eviction/victim.ts
  destroys: the files of an evicted pod outside of its claims
  test: services/node-agent/src/node/eviction/eviction-manager.test.ts
  guards:
    - it: evicts nothing for a disk that others have filled
      code: "isOfDisk(shortage) ?"
      without: "false ?"
- file: services/node-agent/src/node/eviction/disk-budgets.ts
  destroys: the files of a tenant's pod outside of its claims
  test: services/node-agent/src/node/eviction/disk-budgets.test.ts
  guards:
    - it: enforces the disk budget
      code: "hasRunningContainer(pod) ?"
      without: "true ?"
    - it: enforces the disk budget
      code: "namespace !== tenancy.project && "
      without: ""
- file: libs/compose/src/deployed/one-off.ts
  destroys: a database, by a second server in a one-off pod
  test: test/guards/commands.component.test.ts
  guards:
    - it: leaves no second server
      code: " && (other as StatefulSet).spec.replicas === 0"
      without: ""
    - it: leaves no second server
      code: "isTemporary && "
      without: ""
