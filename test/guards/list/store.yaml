- file: services/state-store/src/snapshot/snapshot-file.ts
  destroys: a member's state, which a snapshot replaces
  test: services/state-store/src/snapshot/snapshot-file.test.ts
  guards:
    - it: rejects a file with a changed frame
      code: "!this.hash.digest().equals(expected)"
      without: "false"
    - it: completes short writes
      code: writeAll(handle, hash.digest())
      without: handle.write(hash.digest())

- file: services/state-store/src/snapshot/snapshot-dir.ts
  destroys: old snapshots
  test: services/state-store/src/snapshot/snapshot-dir.test.ts
  guards:
    - it: two newest
      code: ".slice(0, -KEPT_SNAPSHOTS)"
      without: ""
    - it: two newest
      code: name.endsWith(".tmp")
      without: "true"

- file: services/state-store/src/wal/wal.ts
  destroys: log entries
  test: services/state-store/src/wal/wal.test.ts
  guards:
    - it: deletes old ones
      code: this.segments[0]!.lastIndex <= index
      without: "true"
    - it: datasync
      code: if (!sync) return;
      without: return;

- file: services/state-store/src/wal/read.ts
  destroys: the end of the log
  test: services/state-store/src/wal/wal.test.ts
  guards:
    - it: a zeroed sector in synced data
      code: if (wasSynced(buffer, at))
      without: if (false)

- file: services/state-store/src/membership/damage.ts
  destroys: the files that an earlier replacement has set aside
  test: services/state-store/src/replacement.component.test.ts
  guards:
    - it: keeps only its latest files
      code: if (name.endsWith(SET_ASIDE))
      without: if (true)

- file: services/state-store/src/restore.ts
  destroys: a member's data directory
  test: services/state-store/src/restore.component.test.ts
  guards:
    - it: never replaces a directory
      code: (await readdir(dataDir)).length > 0
      without: "false"

- file: libs/store-client/src/connection.ts
  destroys: a later write, by the repetition of an earlier one
  test: services/state-store/src/lost-response.component.test.ts
  guards:
    - it: does not repeat a write
      code: new TriremeError("Unknown"
      without: new TriremeError("ServiceUnavailable"

- file: libs/store-client/src/client.ts
  destroys: a later write, by the repetition of an earlier one
  test: services/state-store/src/lost-response.component.test.ts
  guards:
    - it: does not repeat a write
      code: "!retryable || "
      without: ""

- file: services/cli/src/lab/local/host-faults.ts
  destroys: a bit of a file, on request
  test: services/cli/src/lab/local/host-faults.component.test.ts
  guards:
    - it: corrupts only files on a host's own disk
      code: "!file.startsWith(`${dir}/`)"
      without: "false"
