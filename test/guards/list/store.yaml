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
