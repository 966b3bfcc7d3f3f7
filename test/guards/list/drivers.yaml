- file: services/node-agent/src/storage/replacement/switch.ts
  destroys: the content of a CSI or NFS volume
  test: services/node-agent/src/storage/replacement/driver-volumes.component.test.ts
  guards:
    - it: data that does not fit
      code: "> used + free"
      without: "> Infinity"
    - it: a single file
      code: "if (!next.isDirectory())"
      without: "if (false)"
    - it: a share that root cannot write
      code: "await live.checkWritable()"
      without: ""
- file: services/node-agent/src/storage/replacement/phases.ts
  destroys: the content of a CSI or NFS volume
  test: services/node-agent/src/storage/replacement/driver-volumes.component.test.ts
  guards:
    - it: a volume that should be empty
      code: "await live.isEmpty()"
      without: "true"
    - it: the mount of a deleted pod
      code: "await this.options.drivers.isUsed(volume)"
      without: "false"
    - it: moves nothing onto a volume with data
      code: "await target.isEmpty()"
      without: "true"
    - it: once the writer is gone
      code: 'if (phase === "Confirming") await this.checkUnused(member);'
      without: ""
- file: services/node-agent/src/storage/replacement/volume-files.ts
  destroys: the last writes before a move to another class
  test: services/node-agent/src/storage/replacement/driver-volumes.component.test.ts
  guards:
    - it: neither size nor time
      code: " --checksum"
      without: ""
- file: services/node-agent/src/storage/volumes/driver-mounts.ts
  destroys: the content of the next backup or move
  test: services/node-agent/src/storage/replacement/driver-volumes.component.test.ts
  guards:
    - it: neither an unmounted folder
      code: "await check();"
      without: ""
    - it: the mount of another tenant
      code: "return isOwn ?"
      without: "return true ?"
- file: services/controllers/src/storage/persistentvolume/start-replacement.ts
  destroys: the files that other pods still write
  test: services/controllers/src/storage/persistentvolume/driver-volumes.test.ts
  guards:
    - it: while a lost node may write
      code: "if (lost)"
      without: "if (false)"
    - it: beside another claim of the share
      code: "sharesFiles(one, volume)"
      without: "false"
- file: services/controllers/src/storage/persistentvolume/class-move.ts
  destroys: the temporary claim and the old volume of a move
  test: services/controllers/src/storage/persistentvolume/driver-volumes.test.ts
  guards:
    - it: a volume that is being deleted
      code: "|| target.metadata.deletionTimestamp"
      without: ""
    - it: no claim that it has not created
      code: "|| !claim.metadata.name.startsWith(PREFIX)"
      without: ""
    - it: never shares the volume of a single writer
      code: 'metadata.annotations?.[VOLUME_ANNOTATIONS.shareable] !== "true"'
      without: "false"
    - it: has got a single writer meanwhile
      code: "!jsonEqual(holder.spec.accessModes, accessModes)"
      without: "false"
- file: libs/contracts/src/volumes/deleted-volumes.ts
  destroys: the CSI volume of a deleted claim
  test: services/controllers/src/storage/persistentvolume/driver-volumes.test.ts
  guards:
    - it: is hidden from its provisioner
      code: 'hasExternalDeleter(spec) ? "Pending"'
      without: 'false ? "Pending"'
    - it: is not bound again
      code: "if (hasExternalDeleter(spec) &&"
      without: "if (false &&"
