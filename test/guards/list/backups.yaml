- file: services/node-agent/src/storage/backups/copier/main.ts
  destroys: the content of the next backup
  test: services/node-agent/src/storage/backups/copier.component.test.ts
  guards:
    - it: follows every kind of change
      code: " || old.nlink > 1"
      without: ""
    - it: trusts only the index
      code: "fs.unlinkSync(INDEX);"
      without: ""
    - it: finds a write to a dirty mapped page
      code: "stats.dev === trackedDevice && "
      without: ""
- file: services/node-agent/src/storage/backups/staging.ts
  destroys: a staging copy
  test: services/node-agent/src/storage/backups/instant.component.test.ts
  guards:
    - it: is not discarded while
      code: "this.inUse.has(name) || "
      without: ""
