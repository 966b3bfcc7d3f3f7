- file: services/node-agent/src/storage/replacement/phases.ts
  destroys: the content of a volume
  test: services/node-agent/src/storage/replacement/phases.component.test.ts
  guards:
    - it: an import without --replace
      code: this.replacement.ifEmpty &&
      without: false &&
    - it: half of an upload
      code: '!(await find(join(upload, "complete")))'
      without: "false"
    - it: a request that ran before
      code: await find(join(workspace, OLD))
      without: "false"
    - it: a mount inside
      code: mount !== undefined
      without: "false"
    - it: a folder with the node's data
      code: isInside(await realpath(this.options.localPathRoot), path)
      without: "false"
    - it: a pod that would keep running
      code: if (other)
      without: if (false)
    - it: waits for a pod that still writes
      code: if (isFinal)
      without: if (false)
    - it: waits for a pod that still writes
      code: "pods.list()).length > 0"
      without: "pods.list()).length < 0"
- file: services/node-agent/src/storage/replacement/switch.ts
  destroys: the folder that is kept for an undo
  test: services/node-agent/src/storage/replacement/phases.component.test.ts
  guards:
    - it: is switched once after a crash
      code: "!old && (live || inPlace)"
      without: live || inPlace
    - it: a file in place of a folder
      code: if (!fits)
      without: if (false)
- file: services/node-agent/src/storage/replacement/kept-folders.ts
  destroys: kept folders
  test: services/node-agent/src/storage/replacement/phases.component.test.ts
  guards:
    - it: keeps the oldest and the two newest
      code: index === 0 ||
      without: ""
    - it: frees no folder on another disk
      code: "=== dev"
      without: "!== undefined"
- file: services/node-agent/src/storage/replacement/replacer.ts
  destroys: the new and the kept folders of a request
  test: services/node-agent/src/storage/replacement/phases.component.test.ts
  guards:
    - it: frees no folder that a switch needs
      code: "|| isNeeded"
      without: ""
    - it: before it has listed the volumes
      code: "|| !informer.hasSynced"
      without: ""
- file: services/node-agent/src/storage/volumes/reclaimer.ts
  destroys: the folder of a deleted volume
  test: services/node-agent/src/storage/volumes/reclaimer.component.test.ts
  guards:
    - it: while another project has a claim for it
      code: if (this.isBorrowed(path))
      without: if (false)
    - it: none that a claim or a pod has
      code: inUse.has(path)
      without: "false"
    - it: none that a claim or a pod has
      code: mayBeBoundAgain(volume, live.revision)
      without: "false"
- file: services/controllers/src/storage/persistentvolume/start-replacement.ts
  destroys: the content of volumes, and their pods
  test: services/controllers/src/storage/persistentvolume/decide-requests.test.ts
  guards:
    - it: volume b has no folder yet
      code: "|| volume.spec.claimRef?.uid !== claim?.metadata.uid"
      without: ""
- file: services/controllers/src/storage/persistentvolume/advance-replacement.ts
  destroys: the writes of running pods
  test: services/controllers/src/storage/persistentvolume/decide-requests.test.ts
  guards:
    - it: does not switch before its pods are gone
      code: .some(isRunning)
      without: .some(() => false)
- file: services/controllers/src/storage/restore/start.ts
  destroys: the match between the volumes of a project
  test: services/controllers/src/storage/restore/decide.test.ts
  guards:
    - it: mixes instants only on request
      code: mix && !mixInstants
      without: "false"
- file: services/controllers/src/storage/restore/decide.ts
  destroys: what was written to the volumes of a project after a backup
  test: services/controllers/src/storage/restore/decide.test.ts
  guards:
    - it: stops no pod until every node has filled its folder
      code: if (slow !== undefined)
      without: if (false)
    - it: does not start an old request
      code: isExpired(restore, observed.now) &&
      without: false &&
    - it: switches for a release only once its workloads are gone
      code: gate === "Open"
      without: "true"
- file: services/controllers/src/workloads/project/data.ts
  destroys: the workloads that a rollback with data changes
  test: services/controllers/src/workloads/project/data.test.ts
  guards:
    - it: does not stop a StatefulSet that would take its claims along
      code: if (owner)
      without: if (false)
- file: services/cli/src/commands/options/confirm.ts
  destroys: the files of volumes, by a restore
  test: test/guards/restores.component.test.ts
  guards:
    - it: a restore shows what is lost, and needs a confirmation
      code: if (!yes) await
      without: if (false) await
- file: services/controllers/src/storage/generation/decide.ts
  destroys: the data of all members but one, by ending their generation
  test: services/controllers/src/storage/generation/decide.test.ts
  guards:
    - it: a leader that the cache has missed
      code: return "LeaderChanged"
      without: ""
    - it: a leader that the cache has missed
      code: if (state.length > 0)
      without: if (false)
    - it: while the last leader's node is down
      code: isKnown && isAvailable(observed, homeOf(observed.volume))
      without: isKnown
    - it: after a restore of the cluster's state
      code: isKnown &&
      without: ""
    - it: only once its own is removed
      code: if (leader !== undefined)
      without: if (true)
- file: services/controllers/src/storage/generation/controller.ts
  destroys: the lock, which names the member whose data counts
  test: services/controllers/src/storage/generation/controller.test.ts
  guards:
    - it: a lock that another member has taken
      code: "{ preconditions: { resourceVersion } }"
      without: "{}"
