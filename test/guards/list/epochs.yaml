- file: services/node-agent/src/storage/replacement/settle.ts
  destroys: the folders that no longer count, by setting them aside to expire
  test: services/node-agent/src/storage/replacement/settle.component.test.ts
  guards:
    - it: that the volume has no record of
      code: "permanentId({ from: 0, to: now })"
      without: "STANDBY"
    - it: is set aside if this node
      code: "permanentId(change.lost ?? { to: now })"
      without: "STANDBY"
    - it: by a cache that is older than its stamp
      code: "await folders.readVolume(name)"
      without: "cached"
    - it: serves the last leader's folder
      code: "pods.list()).length > 0"
      without: "pods.list()).length < 0"
    - it: of a volume that is deleted
      code: '&& volume.status?.phase === "Released"'
      without: ""
    - it: stays while it is being switched
      code: '|| replacementOf(volume)?.phase === "Switching"'
      without: ""
    - it: newer than a restored record
      code: 'state.type === "Newer"'
      without: "false"
    - it: an earlier request of the same id
      code: "await find(placeOf(wanted))"
      without: "false"
- file: services/node-agent/src/storage/replacement/kept-folders.ts
  destroys: the data of a node that was lost
  test: services/node-agent/src/storage/replacement/settle.component.test.ts
  guards:
    - it: is set aside if this node
      code: "!isPermanentId(id)"
      without: "true"
- file: libs/contracts/src/volumes/epochs.ts
  destroys: a folder with writes of its own, by taking it for a copy
  test: services/node-agent/src/storage/replacement/settle.component.test.ts
  guards:
    - it: that the volume has no record of
      code: "&& member.generation === own.generation"
      without: ""
    - it: is set aside if this node
      code: "if (last.home !== node)"
      without: "if (false)"
- file: services/controllers/src/storage/epoch/decide.ts
  destroys: what was written after the backup of the cluster's state, by serving an older folder
  test: services/controllers/src/storage/epoch/decide.test.ts
  guards:
    - it: waits two minutes for a silent node
      code: "waitingFor.length === 0"
      without: "true"
    - it: offers no choice while
      code: "if (wait !== undefined &&"
      without: "if (false &&"
    - it: waits again if the restored state was saved during a wait
      code: "isRestoredBetween(check?.revision ?? 0, revision)"
      without: "false"
    - it: on another node to a person
      code: "return isContested ?"
      without: "return false ?"
    - it: only once it is retained
      code: "|| mayBeBoundAgain(volume, revision)"
      without: ""
    - it: adopts no stamp that a switch
      code: "&& !activeReplacementOf(volume)"
      without: ""
- file: services/apiserver/src/registry/kinds/volumes.ts
  destroys: the record of whose data counts, and a running request
  test: services/apiserver/src/registry/kinds/volumes.test.ts
  guards:
    - it: keeps the record of a volume
      code: "?? old.status?.data"
      without: ""
    - it: keeps the request of a claim
      code: "replace = current.spec.replace"
      without: "replace"
- file: libs/api/src/groups/core/volumes/validation.ts
  destroys: the record of whose data counts
  test: services/apiserver/src/registry/kinds/volumes.test.ts
  guards:
    - it: cannot return to an earlier epoch
      code: "epoch < (before?.data?.epoch ?? 0)"
      without: "false"
    - it: only with the home
      code: "home !== before?.data?.home"
      without: "true"
- file: services/apiserver/src/admission/plugins/node-restriction.ts
  destroys: the record of whose data counts, at the request of a node
  test: services/apiserver/src/registry/kinds/volumes.test.ts
  guards:
    - it: can write the record's
      code: "{ ...status?.data, copies,"
      without: "{ copies,"
    - it: can write the record's
      code: "isActing && { report"
      without: "{ report"
    - it: can write the copies'
      code: "isOwn && { snapshots"
      without: "{ snapshots"
- file: libs/history/src/undo/state.ts
  destroys: the content of a volume, by repeating a restore
  test: services/apiserver/src/history/undo.component.test.ts
  guards:
    - it: drops the request of a claim
      code: '[["spec", "replace"]]'
      without: "[]"
- file: services/node-agent/src/storage/volumes/claims.ts
  destroys: what was written after the backup of the cluster's state, by mounting an older folder
  test: services/node-agent/src/storage/volumes/claims.test.ts
  guards:
    - it: whose epoch is from before a restore
      code: "isConfirmed(view)"
      without: "true"
- file: services/node-agent/src/storage/volumes/local-plugin.ts
  destroys: the data of a newer epoch, by giving its folder to a pod of the earlier one
  test: services/node-agent/src/storage/volumes/local-plugin.component.test.ts
  guards:
    - it: refuses a folder that was switched
      code: "const stamp = await this.checkFolder(volume, pod, isManaged);"
      without: "const stamp = await readStamp(root, volume.metadata.name);"
- file: services/node-agent/src/node/fencing/volume-fences.ts
  destroys: what was written after the backup of the cluster's state, by restarting a fenced writer
  test: services/node-agent/src/node/fencing/volume-fences.component.test.ts
  guards:
    - it: until the epoch is confirmed
      code: "!isConfirmed(view)"
      without: "false"
- file: services/controllers/src/storage/generation/decide.ts
  destroys: a newer folder, by raising the epoch past its stamp
  test: services/controllers/src/storage/generation/decide.test.ts
  guards:
    - it: neither starts nor ends a generation
      code: "|| !isConfirmed(observed)"
      without: ""
    - it: neither starts nor ends a generation
      code: "&& isConfirmed(observed)"
      without: ""
    - it: continues no end of a generation
      code: "isConfirmed(observed) ? end("
      without: "true ? end("
- file: services/controllers/src/storage/persistentvolume/decide-requests.ts
  destroys: a newer folder, by raising the epoch past its stamp
  test: services/controllers/src/storage/persistentvolume/decide-requests.test.ts
  guards:
    - it: may be outdated starts no request
      code: "held !== undefined"
      without: "false"
