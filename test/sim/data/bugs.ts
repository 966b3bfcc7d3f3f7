import type { Bug } from "../bugs.ts";
import type { FaultName, OperationName } from "./matrix.ts";

type Profile = FaultName | OperationName;

const AGENT = "node-agent/src";
const CONTROLLERS = "controllers/src/storage";
const RECLAIMER = `${AGENT}/storage/volumes/reclaimer.ts`;
const CLI = "cli/src/projects";

function bug(name: string, profile: Profile, file: string, from: string, to: string): Bug<Profile> {
  return { name, profile, changes: [{ file, from, to }] };
}

/** Every bug that the simulation of users' data must be able to find. */
export const BUGS: readonly Bug<Profile>[] = [
  bug(
    "begin a release that needs a machine that is down",
    "degraded release",
    "controllers/src/workloads/project/apply.ts",
    ", ...blockedByNodes(planned)",
    "",
  ),
  bug(
    "hold the dependents of a database until a member has restarted",
    "degraded release",
    "controllers/src/workloads/dependency/decide.ts",
    "belongs(one) && standbyCountOf(one) === 0",
    "belongs(one)",
  ),
  bug(
    "wait in a rollback for the update of a database that lacks a member",
    "degraded release",
    "release/src/service-state.ts",
    "role.mayLackStandby || role.isReturn",
    "role.mayLackStandby",
  ),
  bug(
    "place the groups of a failover one by one",
    "failover",
    `${CONTROLLERS}/restore/failover.ts`,
    "this.request(claim, group, placer, step)",
    "this.request(claim, group, new VolumePlacer(group, facts), step)",
  ),
  bug(
    "start a container on a fenced volume",
    "failover",
    `${AGENT}/node-data.ts`,
    "await this.fencing.volumes.permit(pod);",
    "",
  ),
  bug(
    "serve a stale folder after a restore of the cluster",
    "cluster restore",
    "contracts/src/volumes/epochs.ts",
    "!isRestoredBetween(confirmedRevision, revision)",
    "true",
  ),
  bug(
    "fence a volume later than its record says",
    "failover",
    `${AGENT}/node/fencing/volume-fences.ts`,
    "takenAt + fenceMs - KILL_MS",
    "takenAt + 2 * fenceMs",
  ),
  bug(
    "report no folder that a failover has left behind",
    "failover",
    `${AGENT}/storage/replacement/settle.ts`,
    "permanentId(change.lost ?? { to: now })",
    "STANDBY",
  ),
  bug(
    "take intact volumes back in a recovery",
    "node recovery",
    "operations/src/recovery-plan.ts",
    "restoresSurvivors && survivors.length > 0",
    "survivors.length > 0",
  ),
  bug(
    "switch a part of a restore before the others",
    "restore",
    `${CONTROLLERS}/restore/decide.ts`,
    'Stopping: "Confirming",',
    'Stopping: "Switching",',
  ),
  bug(
    "move a volume without its last changes",
    "move",
    `${AGENT}/storage/replacement/phases.ts`,
    "await this.download(member, base)",
    "draft ? folder : await this.download(member, {})",
  ),
  bug(
    "pause the nodes of a backup one after the other",
    "backup",
    `${AGENT}/storage/backups/node-backup.ts`,
    "return isAlone || participant.exchange(",
    "return true || participant.exchange(",
  ),
  bug(
    "switch to a folder that is not synced",
    "power cut",
    `${AGENT}/storage/replacement/workspace.ts`,
    'runProgram(["sync", "-f", path])',
    "Promise.resolve(path)",
  ),
  bug(
    "break an invariant in a cleanup, whose errors are only logged",
    "backup",
    `${AGENT}/storage/replacement/settle.ts`,
    "const stamp = await readStamp(root, name);",
    'const stamp = await readStamp(root, name); assert(stamp?.epoch !== 0 || Date.now() % 2, "planted");',
  ),
  bug(
    "keep no folder for an undo",
    "undo",
    `${AGENT}/storage/replacement/kept-folders.ts`,
    "at > cutoff(KEEP_MS)",
    "false",
  ),
  bug(
    "report every successful backup as failed",
    "backup",
    "operations/src/backup.ts",
    "if (reason === undefined) {",
    "if (false) {",
  ),
  bug(
    "report a service on a lost node as healthy",
    "failover",
    "health/src/service.ts",
    "result(impaired, culprit)",
    'result("Healthy")',
  ),
  bug(
    "start a fenced pod without the control plane",
    "failover",
    `${AGENT}/node-data.ts`,
    "await this.fencing.pods.permit(pod);",
    "",
  ),
  bug(
    "extend a fence before its record has committed",
    "failover",
    `${AGENT}/node/fencing/volume-fences.ts`,
    "if (deadline < fence.times.deadline) ",
    "",
  ),
  bug(
    "take a group of volumes as unchanged if its last volume is idle",
    "failover",
    `${AGENT}/storage/backups/fresh-copies.ts`,
    "isUnchanged &&= await",
    "isUnchanged = await",
  ),
  bug(
    "release a move although Docker's containers have started again",
    "move from Docker",
    `${CLI}/project/move-in.ts`,
    "checkStopped(namesOf(running), `the data of ${name}`);",
    "",
  ),
  bug(
    "keep a copy from Docker whose containers have started during the transfer",
    "move from Docker",
    `${CLI}/volumes/transfer.ts`,
    "if (source.docker) checkStopped(",
    "if (false) checkStopped(",
  ),
  bug(
    "leave no mark that the release of a move may have begun",
    "move from Docker",
    `${CLI}/move/cutover.ts`,
    'await steps.mark("unconfirmed");',
    "",
  ),
  bug(
    "let the folder expire that a restore has left on a lost node",
    "restore",
    `${CONTROLLERS}/persistentvolume/advance-replacement.ts`,
    "return tookPart ?",
    "return true ?",
  ),
  {
    name: "fail over to a copy from before a restore",
    changes: [{ file: `${CONTROLLERS}/epoch/raise.ts`, from: "fresh: undefined, ", to: "" }],
  },
  {
    name: "shut down without the last copy of a volume that stays",
    changes: [{ file: `${AGENT}/node/shutdown/departure.ts`, from: "await copies.copyAll(LAST_COPY_MS)", to: "true" }],
  },
  // These two also lack the assertion that would refuse them, so that the oracle has to find them.
  {
    name: "free a full disk of the volumes of a stopped project",
    changes: [
      { file: RECLAIMER, from: "informer.list().filter(isKeptForUndo)", to: "informer.list()" },
      { file: RECLAIMER, from: '"Released" || isUnprotected', to: '"Released" || true' },
    ],
  },
  {
    name: "give a new pod an empty folder in place of a missing one",
    changes: [
      { file: `${AGENT}/storage/volumes/local-plugin.ts`, from: "await checkNotMissing(volume, path);", to: "" },
      { file: `${AGENT}/storage/volumes/local-plugin.ts`, from: "exists || !hasHadData(volume)", to: "true" },
    ],
  },
  {
    name: "restart a container on an empty folder in place of a missing one",
    changes: [{ file: `${AGENT}/storage/volumes/volumes.ts`, from: "if (isMissing) return", to: "if (false) return" }],
  },
];
