- file: libs/operations/src/recovery-plan.ts
  destroys: what was written to a volume after its last backup
  test: libs/operations/src/recovery-plan.test.ts
  guards:
    - it: refuses to recover a ready node
      code: "=== name && isNodeReady(node)"
      without: "=== name && false"
    - it: restores only the volumes that were lost with the node
      code: "copiesOf(one, facts, name).length === 0 && [homeOf(one), ...standbyNodesOf(one)].includes(name)"
      without: "true"
    - it: is restored only if no other node has a copy
      code: "copiesOf(one, facts, name).length === 0 &&"
      without: ""
    - it: does not return to the backup of a lost volume
      code: "|| generationOf(volume) !== undefined"
      without: ""
    - it: restores only the volumes that were lost with the node
      code: "&& one.spec.nodeAffinity"
      without: ""
    - it: keeps the volumes that have outlasted the cluster
      code: "isGone || isMissing(home, path)"
      without: "true"
    - it: keeps the data of surviving volumes
      code: "restoresSurvivors && "
      without: ""
- file: libs/operations/src/recovery.ts
  destroys: what was written to the intact volumes of a project after their last backup
  test: test/guards/restores.component.test.ts
  guards:
    - it: rolls back no surviving volume unasked
      code: 'survivingVolumes === "Restore", Date'
      without: "true, Date"
- file: services/controllers/src/storage/restore/recovery.ts
  destroys: a node, and what was written to its volumes after their last backup
  test: test/guards/restores.component.test.ts
  guards:
    - it: a recovery refuses a ready node
      code: "thrown instanceof ProblemError"
      without: "false"
- file: services/cli/src/admin/recovery/images.ts
  destroys: the backups of pushed images
  test: services/cli/src/admin/recovery/images.test.ts
  guards:
    - it: removes only old images
      code: "listed.includes(tag)"
      without: "false"
    - it: removes only old images
      code: "keepDays !== -1 &&"
      without: ""
- file: services/cli/src/admin/backup/restore-server.ts
  destroys: a server's store and keys
  test: services/cli/src/admin/backup/restore-server.test.ts
  guards:
    - it: only with --force
      code: "force && existing"
      without: "existing"
    - it: replaces no running server
      code: "if (readLivePid("
      without: "if (false && readLivePid("
    - it: overwrites no store
      code: "if (existsSync(data))"
      without: "if (false)"
- file: services/cli/src/admin/backup/restore-local.ts
  destroys: the stores and keys of a local cluster
  test: services/cli/src/admin/backup/restore-server.test.ts
  guards:
    - it: replaces no running server
      code: "running.length === 0"
      without: "true"
- file: services/cli/src/commands/machines/remove.ts
  destroys: a node, and what was written after its last backups
  test: test/guards/commands.component.test.ts
  guards:
    - it: node recover removes a node only after a confirmation
      code: "options.yes ?"
      without: "true ?"
- file: services/cli/src/admin/cluster/replace.ts
  destroys: a machine's membership, and what was written to its volumes after their last backup
  test: test/guards/replace.component.test.ts
  guards:
    - it: refuses a machine that responds
      code: "if (member !== undefined) await refuseResponding"
      without: "if (false) await refuseResponding"
    - it: discards data only after a confirmation
      code: "plan?.losesData"
      without: "false"
    - it: does not remove a successor of the same name
      code: "stored?.successor === target.destination"
      without: "false"
- file: services/cli/src/shared/access/remove.ts
  destroys: the membership of a machine
  test: test/guards/commands.component.test.ts
  guards:
    - it: node remove does not remove a server
      code: 'if (record?.data?.["role"] === "server")'
      without: "if (false)"
    - it: node remove gives up a volume only with the advised option
      code: names.length === 0
      without: "true"
- file: libs/operations/src/machines.ts
  destroys: the membership of a machine, and its pods
  test: test/guards/commands.component.test.ts
  guards:
    - it: node remove keeps a pod
      code: isUnfenceable(one, drivers)
      without: "false"
- file: services/controllers/src/storage/persistentvolume/failover-copy.ts
  destroys: what was written to a volume with max_loss after its last copy
  test: services/controllers/src/storage/persistentvolume/decide-requests.test.ts
  guards:
    - it: if the node returns before the switch
      code: "returned !== undefined"
      without: "false"
    - it: unless a user names the copy
      code: "return isFresh ?"
      without: "return true ?"
    - it: unless a user names the copy
      code: "isOutdated ||"
      without: ""
    - it: while the epoch is being checked
      code: "|| recordOf(volume).check"
      without: ""
- file: services/controllers/src/storage/restore/failover.ts
  destroys: what was written to a volume with max_loss after its last copy
  test: services/controllers/src/storage/restore/failover.test.ts
  guards:
    - it: continues the volumes of a pod together
      code: "group.every(mayContinue)"
      without: "group.some(mayContinue)"
- file: libs/contracts/src/volumes/max-loss.ts
  destroys: what was written to a volume after its last copy
  test: services/controllers/src/storage/restore/failover.test.ts
  guards:
    - it: continues from no copy
      code: "fenceMs <= (maxLossOf(volume) ?? -1)"
      without: "true"
- file: services/node-agent/src/node/fencing/volume-fences.ts
  destroys: the writes of a lost node beyond max_loss
  test: services/node-agent/src/node/fencing/volume-fences.component.test.ts
  guards:
    - it: guarantees no copy
      code: "!isSame ||"
      without: ""
    - it: changes no record during a failover
      code: "|| activeReplacementOf(view.volume)?.isFailover"
      without: ""
    - it: starts no writer after a reboot
      code: "readdirSync(root) : []"
      without: "[] : []"
    - it: keeps the deadline of the stored record
      code: "if (deadline < fence.times.deadline) "
      without: ""
- file: services/node-agent/src/storage/backups/fresh-copies.ts
  destroys: the writes of a lost node beyond max_loss, by recording an old copy as fresh
  test: services/node-agent/src/storage/backups/fresh-copies.component.test.ts
  guards:
    - it: copies a group again
      code: "isUnchanged &&= await"
      without: "isUnchanged = await"
