- file: services/controllers/src/workloads/clone/decide.ts
  destroys: the namespace and the volumes of a copy
  test: services/controllers/src/workloads/clone/clone.test.ts
  guards:
    - it: spares a namespace that it has not created
      code: "mark?.source === source && "
      without: ""
    - it: spares a live copy
      code: " && !(isLive && mark.uid === clone.metadata.uid)"
      without: ""
    - it: follows the deletion
      code: ' && one.status?.phase !== "Bound"'
      without: ""
- file: services/controllers/src/workloads/clone/controller.ts
  destroys: the namespace and the volumes of a copy
  test: services/controllers/src/workloads/clone/clone.test.ts
  guards:
    - it: spares a volume that has replaced its own
      code: "{ preconditions: { uid } }"
      without: "{}"
- file: services/apiserver/src/admission/copies.ts
  destroys: the objects that the clone controller may change, and the folders that a copy may write
  test: services/apiserver/src/admission/copies.test.ts
  guards:
    - it: keeps the controller out
      code: "user.name !== CONTROLLER || isClone(resource)"
      without: "true"
    - it: lets no caller add
      code: "user.name === CONTROLLER ? object"
      without: "true ? object"
    - it: binds no folder or volume
      code: "old ? copyMarkOf(old)?.uid === copyMarkOf(copy)!.uid : isNew || isShared"
      without: "true"
