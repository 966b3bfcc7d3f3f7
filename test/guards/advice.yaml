# Source file, advised command, and the test that takes it from the output and runs it. No test does so for `null`.
# The commands of backups, restores and recoveries are not listed.
libs/compose/src/convert/storage/binds.ts:
  --switch-volumes: test/guards/commands.component.test.ts
libs/compose/src/convert/storage/claims.ts:
  tri delete volume: test/guards/commands.component.test.ts
libs/compose/src/convert/storage/classes.ts:
  tri volume move: test/e2e/storage/compose-classes.test.ts
libs/compose/src/convert/storage/standbys.ts:
  tri volume move: null
libs/compose/src/convert/storage/volumes.ts:
  --switch-volumes: null
libs/compose/src/convert/storage/data-checks.ts:
  --reuse-volume: test/guards/commands.component.test.ts
  --switch-volumes: test/guards/commands.component.test.ts
  tri volume import: test/e2e/compose/transfer.test.ts
  tri volume export: test/e2e/compose/transfer.test.ts
  tri exec: test/e2e/compose/transfer.test.ts
  tar -x: null
libs/contracts/src/volumes/epochs.ts:
  tri volume move: test/e2e/storage/max-loss.test.ts
libs/diagnosis/src/claim.ts:
  tri apply: test/guards/commands.component.test.ts
  kubectl replace: test/e2e/observability/why.test.ts
libs/contracts/src/volumes/folder-owners.ts:
  tri down: test/guards/folders.component.test.ts
  tri delete volume: test/guards/folders.component.test.ts
  tri delete pv: null
libs/diagnosis/src/remedies.ts:
  tri volume move: test/e2e/storage/backups.test.ts
libs/diagnosis/src/room.ts:
  tri volume move: null
libs/diagnosis/src/unscheduled.ts:
  kubectl create: test/e2e/observability/why.test.ts
libs/history/src/undo/restores.ts:
  tri undo: null
libs/release/src/rollback-data.ts:
  tri rollback: test/guards/commands.component.test.ts
services/cli/src/commands/inspect/history.ts:
  tri undo: null
services/cli/src/commands/team/secret.ts:
  --force: test/guards/commands.component.test.ts
services/cli/src/kubectl/history/select.ts:
  tri undo: test/guards/commands.component.test.ts
services/cli/src/kubectl/pods/post-mortems.ts:
  tri undo: null
libs/operations/src/recovery.ts:
  tri delete volume: test/e2e/operations/lost-data.test.ts
services/cli/src/projects/project/deploy.ts:
  tri delete volume: test/guards/commands.component.test.ts
services/cli/src/projects/project/fill.ts:
  tri volume import: test/e2e/compose/transfer.test.ts
services/cli/src/projects/project/origin.ts:
  add -p: test/guards/releases.component.test.ts
services/cli/src/projects/project/remove.ts:
  tri undo: test/guards/undo.component.test.ts
  --volumes: test/guards/commands.component.test.ts
services/cli/src/projects/project/storage.ts:
  --volumes: test/guards/commands.component.test.ts
  --reuse-volume: test/guards/commands.component.test.ts
services/cli/src/admin/uninstall/files.ts:
  umount: test/guards/machine.component.test.ts
services/cli/src/commands/change/volume.ts:
  tri volume export: test/e2e/storage/backups.test.ts
services/cli/src/projects/volumes/local-changes.ts:
  tri volume import: test/e2e/compose/transfer.test.ts
  tar -c: test/e2e/compose/transfer.test.ts
services/cli/src/projects/volumes/transfer.ts:
  tri volume export: test/e2e/compose/transfer.test.ts
  tri volume import: test/e2e/compose/transfer.test.ts
libs/release/src/plan.ts:
  tri delete volume: null
services/cli/src/projects/project/move-out.ts:
  tri volume export: test/e2e/compose/transfer.test.ts
