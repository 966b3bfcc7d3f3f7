- file: services/apiserver/src/backups/retention.ts
  destroys: snapshots of volumes
  test: services/apiserver/src/backups/retention.test.ts
  guards:
    - it: keeps the newest
      code: "kept.add(current.at(-1)?.at);"
      without: ""
    - it: false times
      code: "kept.add(snapshots.findLast(({ arrivedAt }) => isExpired(arrivedAt, policy))?.at);"
      without: ""
    - it: false times
      code: "a.arrivedAt - b.arrivedAt"
      without: "a.at - b.at"
    - it: false times
      code: "kept.add(group[0]!.at);"
      without: ""
    - it: whole set
      code: "kept.add(group.reduce(larger).at);"
      without: ""
    - it: keeps the copy that a volume with max_loss names
      code: "&& !isInUse(one, policy)"
      without: ""
    - it: requested backups
      code: "!tags.includes(SNAPSHOT_TAGS.scheduled)"
      without: "false"
    - it: keeps the newest
      code: "keepDays === -1 ? 0 :"
      without: ""

- file: services/apiserver/src/backups/sweep.ts
  destroys: repositories and their snapshots
  test: services/apiserver/src/backups/sweep.test.ts
  guards:
    - it: removes only
      code: "isNeeded || "
      without: ""
    - it: removes only
      code: "!isExpired(usedAt, this.options)"
      without: "false"
    - it: other projects
      code: "ownsSnapshot(owner, one)"
      without: "true"
    - it: whose clock was behind
      code: "isExpired(one.claimedAt ?? -1, this.options)"
      without: "true"

- file: services/node-agent/src/storage/repositories/held-repositories.ts
  destroys: the backups that a node holds
  test: services/node-agent/src/storage/repositories/held-repositories.component.test.ts
  guards:
    - it: cannot delete
      code: 'isServer && action === "DELETE "'
      without: 'action === "DELETE "'
    - it: cannot delete
      code: "isServer || file === writer.snapshot"
      without: "true"
    - it: cannot delete
      code: '!existsSync(join(dir, "config"))'
      without: "true"
    - it: silent server
      code: "clock.monotonic() - previous.seenAt < leaseMs"
      without: "false"
    - it: silent server
      code: "writer?.id !== id"
      without: "writer === undefined"
    - it: cannot delete
      code: '"--append-only", '
      without: ""

- file: services/apiserver/src/backups/gateway/gateway.ts
  destroys: the backups in a directory or bucket
  test: services/apiserver/src/backups/gateway/gateway.component.test.ts
  guards:
    - it: cannot delete
      code: 'access === "prune" || file.startsWith("locks/") || file === writer.snapshot'
      without: "true"
    - it: cannot delete
      code: '!file.startsWith("locks/") && (await exists(scope, file))'
      without: "false"
    - it: a prune ends
      code: "!writer.indexes!.has(name)"
      without: "false"
    - it: a lock is removed
      code: "arrivedAt < Date.now() - STALE_LOCK_MS"
      without: "true"

- file: services/apiserver/src/backups/gateway/directory.ts
  destroys: the files behind a link in a backup directory
  test: services/apiserver/src/backups/gateway/gateway.component.test.ts
  guards:
    - it: no link
      code: "O_DIRECTORY | O_NOFOLLOW"
      without: "O_DIRECTORY"

- file: libs/system/src/retention-clock.ts
  destroys: everything that expires by age
  test: libs/system/src/retention-clock.test.ts
  guards:
    - it: keeps data for its period
      code: "this.readings.find(({ at }) => at >= start)!"
      without: "this.readings.at(-1)!"
    - it: begins all periods anew
      code: "start < 0 ? 0 :"
      without: ""
