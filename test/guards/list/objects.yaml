- file: services/controllers/src/storage/persistentvolume/controller.ts
  destroys: a volume without a claim
  test: services/controllers/src/storage/persistentvolume/stale-cache.test.ts
  guards:
    - it: depends on the live claim
      code: claimRef?.uid === undefined
      without: "true"
    - it: just become Retain
      code: "preconditions: { uid, resourceVersion }"
      without: "preconditions: { uid }"
    - it: still terminates
      code: "!isShutDown(pod)"
      without: "false"
    - it: releases a volume to its provisioner
      code: status.phase === "Released"
      without: "false"
    - it: whose pod is not cached
      code: items.some((pod) => isUser(pod, claim))
      without: "false"

- file: services/controllers/src/storage/attachment/controller.ts
  destroys: the unwritten data of a mounted volume, or its file system through a second writer
  test: services/controllers/src/storage/attachment/controller.test.ts
  guards:
    - it: while the cache lacks
      code: "!this.freshness.allows(key, this.sourcesOf(observed))"
      without: "false"

- file: services/controllers/src/storage/attachment/decide.ts
  destroys: a file system, through the late writes of a lost node
  test: services/controllers/src/storage/attachment/controller.test.ts
  guards:
    - it: a mounted volume ends on
      code: "revokes && "
      without: ""
    - it: a mounted volume ends on
      code: users.filter(keepsVolume)
      without: "[]"
    - it: only after it has unmounted a revoked attachment
      code: if (isMounted)
      without: if (false)

- file: services/controllers/src/storage/persistentvolume/decide-volume.ts
  destroys: a volume without a claim
  test: services/controllers/src/storage/persistentvolume/deleted-volumes.test.ts
  guards:
    - it: is kept for the period
      code: "keepForUndo(observed) ?? "
      without: ""
    - it: is retained after a restore
      code: if (isRestoredBetween(
      without: if (false && isRestoredBetween(

- file: services/controllers/src/storage/persistentvolume/decide-volume.ts
  destroys: a retained volume
  test: services/controllers/src/storage/persistentvolume/stale-cache.test.ts
  guards:
    - it: just become Retain
      code: switch (volume.spec.persistentVolumeReclaimPolicy)
      without: switch ("Delete")

- file: services/controllers/src/workloads/statefulset/claims.ts
  destroys: the claims of a StatefulSet
  test: services/controllers/src/workloads/statefulset/decide.test.ts
  guards:
    - it: scaled away
      code: whenScaled === "Delete"
      without: "true"
    - it: scaled away
      code: (whenDeleted === "Delete")
      without: (true)

- file: services/controllers/src/cluster/namespace/controller.ts
  destroys: the content of a namespace
  test: services/controllers/src/cluster/namespace/controller.test.ts
  guards:
    - it: only a terminating namespace
      code: namespace?.metadata.deletionTimestamp === undefined
      without: "false"
    - it: only a terminating namespace
      code: current?.metadata.uid !== namespace.metadata.uid
      without: "false"

- file: services/controllers/src/cluster/garbage/controller.ts
  destroys: objects without an owner
  test: services/controllers/src/cluster/garbage/controller.test.ts
  guards:
    - it: whose owner is not cached yet
      code: fresh === undefined
      without: "false"
    - it: whose owner is not cached yet
      code: ", resourceVersion: resourceVersion!"
      without: ""

- file: services/apiserver/src/relay/definition-cleanup.ts
  destroys: the objects of a custom resource
  test: services/apiserver/src/relay/definition-cleanup.test.ts
  guards:
    - it: its successor
      code: live.object.metadata.uid !== metadata.uid
      without: "false"
    - it: its successor
      code: deletionTimestamp !== undefined && finalizers.includes(CLEANUP_FINALIZER)
      without: "true"

- file: services/apiserver/src/registry/deletion.ts
  destroys: any object
  test: services/apiserver/src/registry/registry.test.ts
  guards:
    - it: through its agent
      code: checkPreconditions(resource, current, options);
      without: ""
    - it: waits for the last finalizer
      code: (finalizers ?? []).length > 0
      without: "false"

- file: services/apiserver/src/registry/object-store.ts
  destroys: a concurrent change of an object
  test: services/apiserver/src/registry/registry.test.ts
  guards:
    - it: all concurrent patches
      code: '{ key, target: "mod", result: "=", value: current?.revision ?? 0 },'
      without: ""

- file: services/apiserver/src/pipeline/operations.ts
  destroys: the objects of a collection
  test: services/apiserver/src/registry/registry.test.ts
  guards:
    - it: all objects of a selector
      code: this.list(caller, target, list)
      without: this.list(caller, target, {})

- file: services/apiserver/src/trust/sealing/rotator.ts
  destroys: Secrets, and their old keys
  test: services/apiserver/src/trust/sealing/sealing.test.ts
  guards:
    - it: between the read and the write
      code: '{ key: kv.key, target: "mod", result: "=", value: kv.modRevision }'
      without: ""
    - it: no key that is in use
      code: found === 0
      without: "true"

- file: services/apiserver/src/trust/sealing/sealing-keys.ts
  destroys: the key of Secrets
  test: services/apiserver/src/trust/sealing/sealing.test.ts
  guards:
    - it: no key that is in use
      code: ids.includes(keyId)
      without: "false"

- file: services/apiserver/src/auth/tokens/signing-keys.ts
  destroys: the key that signs tokens
  test: services/apiserver/src/trust/token-keys/key-rotation.test.ts
  guards:
    - it: the old one still verifies
      code: writePrivateFile(join(this.dir, `sa-${nameOf(this.signing)}.pub`), retired);
      without: ""

- file: services/controllers/src/workloads/project/pins.ts
  destroys: the pushed images of revisions
  test: services/controllers/src/workloads/project/pins.test.ts
  guards:
    - it: holds the images of the running and the previous revision
      code: ", defaultRollback(revisions)]"
      without: "]"
    - it: holds the images of the running and the previous revision
      code: used.has(name)
      without: "false"

- file: services/apiserver/src/http/images/pushed-list.ts
  destroys: the images of deleted namespaces
  test: services/apiserver/src/http/images/pushed-list.test.ts
  guards:
    - it: keeps an image that is pushed again
      code: target, { resourceVersion }
      without: target, {}
    - it: returns to the restored namespace
      code: Date.parse(kept.since) > expiredUntil
      without: "false"

- file: services/cli/src/admin/verify/project.ts
  destroys: the namespace trireme-verify
  test: test/guards/verify.component.test.ts
  guards:
    - it: leaves a user's namespace
      code: found.metadata.labels?.[VERIFY_LABEL] === undefined
      without: "false"
    - it: cannot remove the new one
      code: "{ preconditions: { uid } }"
      without: "{}"
