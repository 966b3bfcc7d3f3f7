- file: services/cli/src/commands/deploy/down.ts
  destroys: a local cluster, or a project
  test: test/guards/machine.component.test.ts
  guards:
    - it: down deletes a cluster only
      code: "if (!isPurged)"
      without: "if (false)"
    - it: for a project
      code: options.projectName !== undefined
      without: "false"
    - it: for another cluster
      code: if (selectsOther)
      without: if (false)
    - it: if the local cluster may be meant
      code: await checkUnambiguous(target);
      without: ""

- file: services/cli/src/lab/local/down.ts
  destroys: folders that are mounted in a local cluster
  test: test/guards/machine.component.test.ts
  guards:
    - it: down deletes a cluster only
      code: await unmountBelow(plan.dir);
      without: ""

- file: libs/machine/src/mounts/unmount.ts
  destroys: folders that are mounted in a local cluster
  test: test/guards/machine.component.test.ts
  guards:
    - it: stays mounted
      code: throw new TriremeError
      without: return void new TriremeError

- file: libs/machine/src/mounts/kubelet-dir.ts
  destroys: the volumes and files of storage drivers
  test: libs/machine/src/mounts/kubelet-dir.component.test.ts
  guards:
    - it: deletes nothing through it
      code: await unmountKubeletDir(dir);
      without: ""
    - it: keeps the files
      code: -type s
      without: -type f

- file: services/cli/src/commands/machines/uninstall.ts
  destroys: all data of a machine
  test: test/guards/machine.component.test.ts
  guards:
    - it: without a confirmation
      code: "!options.yes"
      without: "false"
    - it: in a foreign folder
      code: own !== DATA_DIR
      without: "false"
    - it: uninstall deletes data only
      code: "deletesData ? remove : stop"
      without: remove
    - it: uninstall deletes data only
      code: if (deletesData) await progress
      without: await progress

- file: services/cli/src/admin/uninstall/files.ts
  destroys: a disk that is mounted in the data directory
  test: test/guards/machine.component.test.ts
  guards:
    - it: uninstall deletes data only
      code: mount !== undefined
      without: "false"

- file: services/cli/src/projects/volumes/endpoints.ts
  destroys: the destination of an export
  test: services/cli/src/projects/volumes/endpoints.component.test.ts
  guards:
    - it: exports over no file
      code: stats !== undefined &&
      without: false &&
    - it: exports over no file
      code: "statSync(name, { throwIfNoEntry: false }) !== undefined"
      without: "false"
    - it: no existing volume of Docker
      code: if (state.volumes.includes(dockerVolume))
      without: if (false)

- file: services/cli/src/projects/volumes/folder.ts
  destroys: files outside of the destination of an export
  test: services/cli/src/projects/volumes/entries.test.ts
  guards:
    - it: leaves nothing behind
      code: "!existing.isDirectory()"
      without: "false"
    - it: leaves nothing behind
      code: 'flags: "wx"'
      without: 'flags: "w"'

- file: services/cli/src/kubectl/pods/archive.ts
  destroys: local files, by tri cp
  test: services/cli/src/kubectl/pods/archive.test.ts
  guards:
    - it: rejects the entry
      code: '!parts.includes("..")'
      without: "true"
    - it: follows no existing symbolic link
      code: "!existing.isDirectory()"
      without: "false"
    - it: if the archive is truncated
      code: "await rm(temporary, { force: true });"
      without: await rename(temporary, path);

- file: services/cli/src/shared/access/merge-kubeconfig.ts
  destroys: the user's kubeconfig
  test: services/cli/src/shared/access/merge-kubeconfig.test.ts
  guards:
    - it: does not overwrite
      code: document.errors.length > 0 || !isMap(document.contents)
      without: "false"
    - it: keeps JSON, other entries
      code: "!isSeq(list) || list.items.length === 0"
      without: "true"

- file: services/node-agent/src/pods/leftovers.ts
  destroys: the emptyDir volumes and logs of a pod
  test: services/node-agent/src/pods/leftovers.test.ts
  guards:
    - it: of unknown pods
      code: if (isKnown(uid)) return;
      without: ""

- file: services/node-agent/src/storage/volumes/mounts.ts
  destroys: volumes that are mounted in a pod's folder
  test: services/node-agent/src/storage/volumes/volumes.component.test.ts
  guards:
    - it: and outlives the pod
      code: "await unmountAll(dir);\n  const left = mountsBelow(dir);"
      without: const left = [];

- file: services/node-agent/src/pods/images/collectable-images.ts
  destroys: images that no registry has
  test: services/node-agent/src/pods/images/collectable-images.test.ts
  guards:
    - it: an image
      code: "!spare.includes(name)"
      without: "false"
    - it: returns spare images last
      code: state.pods.flatMap(podImages)
      without: "[]"
    - it: of an older revision
      code: " || idOf(one) === id"
      without: ""
    - it: that awaits its deploy
      code: .add(idOf(name) ?? name)
      without: ""
    - it: an image
      code: record.access.has(repositoryOf(one))
      without: "true"

- file: services/node-agent/src/pods/images/image-collector.ts
  destroys: images that no registry has
  test: services/node-agent/src/pods/images/image-collector.test.ts
  guards:
    - it: since the images were listed
      code: fresh?.kind !== kind &&
      without: false &&
    - it: before the node has listed its pods
      code: "!this.isStarted"
      without: "false"
    - it: not before the list has synced
      code: isOrphan && hasSynced
      without: isOrphan

- file: services/node-agent/src/model/room.ts
  destroys: the data that is kept for an undo
  test: services/node-agent/src/model/room.test.ts
  guards:
    - it: that cannot fit
      code: "canFit ? ifItFits : always"
      without: ifItFits
    - it: deletes in one order
      code: expected >= goal
      without: "false"

- file: services/node-agent/src/runtime/disk-owner.ts
  destroys: the data that is kept for an undo
  test: services/node-agent/src/runtime/disk-owner.test.ts
  guards:
    - it: except under pressure
      code: if (keepsUndoData)
      without: if (false)
    - it: nothing on another disk
      code: "!== dev"
      without: === undefined

- file: services/cli/src/admin/cluster/remove.ts
  destroys: all data of a machine
  test: services/cli/src/admin/cluster/remove.test.ts
  guards:
    - it: only with --purge
      code: "!purge"
      without: "false"

- file: services/cli/src/projects/watch/sync.ts
  destroys: files in a container
  test: services/cli/src/projects/watch/sync.test.ts
  guards:
    - it: that has vanished
      code: path === root && (
      without: false && (

- file: libs/pki/src/apply-rotation.ts
  destroys: the keys of the CAs
  test: libs/machine/src/identities/rotation.test.ts
  guards:
    - it: lets adjacent phases accept
      code: rotation.phase !== "trust"
      without: "true"

- file: services/cli/src/admin/backup/create.ts
  destroys: an earlier backup
  test: services/cli/src/admin/backup/overwrites.test.ts
  guards:
    - it: a backup over no file
      code: existsSync(file)
      without: "false"

- file: services/cli/src/admin/backup/recovery-files.ts
  destroys: the recovery key
  test: services/cli/src/admin/backup/overwrites.test.ts
  guards:
    - it: cannot be shown
      code: await deliver(key);
      without: ""

- file: services/cli/src/admin/backup/recover.ts
  destroys: a server's store
  test: services/cli/src/admin/backup/overwrites.test.ts
  guards:
    - it: before its commit point
      code: 'has("store/wal") || '
      without: ""

- file: services/cli/src/admin/backup/recover.ts
  destroys: the writes that only other servers have
  test: services/cli/src/admin/backup/recover.test.ts
  guards:
    - it: the others have a leader
      code: working !== undefined
      without: "false"

- file: services/node-agent/src/storage/replacement/workspace.ts
  destroys: the data that is kept for an undo
  test: services/node-agent/src/storage/replacement/phases.component.test.ts
  guards:
    - it: the two newest folders for a day
      code: if (keepsOld) return;
      without: ""

- file: services/node-agent/src/pods/images/image-list.ts
  destroys: pushed images, which no registry has
  test: services/node-agent/src/pods/images/pushed-images.test.ts
  guards:
    - it: only once the API confirms
      code: (await isPushedImage(this.options.client, name))
      without: "false"
