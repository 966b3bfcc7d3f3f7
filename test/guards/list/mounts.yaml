- file: services/node-agent/src/storage/mounted/mount-points.ts
  destroys: files of an NFS or CSI volume, through its mount point
  test: services/node-agent/src/storage/csi/csi-plugin.component.test.ts
  guards:
    - it: has left mounted
      code: "if (mount !== undefined) throw"
      without: "if (false) throw"
    - it: has written without a mount
      code: "await rmdir(at);"
      without: 'await runChild(["rm", "-rf", at]);'

- file: services/node-agent/src/storage/mounted/mounted-plugin.ts
  destroys: the writes of a pod whose volume is not mounted
  test: services/node-agent/src/storage/csi/csi-plugin.component.test.ts
  guards:
    - it: after a reboot
      code: "if (!this.isMounted(mount.target)) return undefined;"
      without: ""
    - it: after a reboot
      code: "!this.isMounted(target)"
      without: "false"
    - it: unstages after the last pod
      code: "isOrphan(uidOf(key))"
      without: "true"

- file: services/node-agent/src/storage/mounted/records.ts
  destroys: the record that keeps a mounted volume attached
  test: services/node-agent/src/storage/csi/csi-plugin.component.test.ts
  guards:
    - it: a record is damaged
      code: "if (entry instanceof TriremeError) throw entry;"
      without: ""

- file: services/node-agent/src/storage/csi/csi-plugin.ts
  destroys: a volume that is detached while mounted, or has two writers
  test: services/node-agent/src/storage/csi/csi-plugin.component.test.ts
  guards:
    - it: unstages after the last pod
      code: "this.usersOf(volume).length > 0"
      without: "false"
    - it: after a forced detach
      code: "known.attachment !== attachment"
      without: "false"
    - it: after a forced detach
      code: "api.isAttached(mount) === false"
      without: "false"
    - it: whose detach began
      code: "!api.isAttached(mount, await api.reportInUse(this.inUse))"
      without: "!(await api.reportInUse(this.inUse))"
    - it: without attachment is unstaged
      code: "isLastHolder &&"
      without: "false &&"
    - it: staged mount is lost
      code: "this.staged.get(id) === this.isMounted(stagingPathOf(mount))"
      without: "true"
