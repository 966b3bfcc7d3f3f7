/** `node recover`: continues without a lost machine. */
import type { NodeRecoverySpec } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { knownServers, readHostFile } from "@trireme/machine";
import { type Problem, awaitNodeVerdict, planRecovery, runRecovery } from "@trireme/operations";
import { readTrusted } from "@trireme/pki";
import type { Access } from "../../shared/access/access.ts";
import { removeFromStore } from "../../shared/access/remove.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import { printLine } from "../../kubectl/objects/output.ts";
import type { Progress } from "../../shared/progress.ts";
import { announceOnInterrupt } from "../../shared/interrupt.ts";
import { backupWarnings } from "../../projects/volumes/backup-notice.ts";
import { formatPlanJson, printPlan } from "../cluster/recovery-plan.ts";
import { awaitWorkloads } from "./steps.ts";

export interface RecoverOptions {
  readonly spec: NodeRecoverySpec;
  /** The data directory of this machine, if it is a server. */
  readonly serverDir: string | undefined;
  /** If set, only the plan is printed, in this format. */
  readonly dryRun: "json" | "text" | undefined;
  /** Whether to wait for the services. */
  readonly waits: boolean;
  /** Throws unless the user agrees. */
  readonly confirm: (consequence: string) => Promise<void>;
  readonly progress: Progress;
}

export async function recoverNode(access: Access, options: RecoverOptions): Promise<void> {
  const { client } = access;
  const { progress, spec } = options;
  const name = spec.node;
  const plan = await progress.step(`check whether ${name} is down`, async () => {
    await awaitNodeVerdict(client, name);
    return planRecovery(client, spec);
  });
  if (options.dryRun === "json") return void process.stdout.write(formatPlanJson(plan));
  printPlan(plan);
  if (options.dryRun === "text") return printLine(plan.consequence);
  await options.confirm(plan.consequence);
  using _state = announceOnInterrupt(
    `the recovery of ${name} continues in the cluster; repeat this command to finish it`,
  );
  await runRecovery(client, plan, printLine, () => leaveStore(access, name, plan.isServer, options));
  if (!options.waits) return printLine(`${name} is removed`);
  await awaitWorkloads(access, progress, new Set(plan.projects.map((one) => one.name)));
  printLine(`${name} is removed, and its services run on other nodes`);
  for (const line of await backupWarnings(client)) progress.note(line);
}

/** Removes the machine's member of the store, if it has one. That needs the keys of another server of this cluster. */
async function leaveStore(
  access: Access,
  name: string,
  isServer: boolean,
  options: RecoverOptions,
): Promise<Problem[]> {
  const local = localClusterOf(access)?.servers.filter((host) => host.name !== name);
  const dir = local === undefined ? options.serverDir : local[0]?.dir;
  const file = dir === undefined ? undefined : readHostFile(dir);
  const fix = `run \`tri server remove ${name}\` on another server`;
  if (dir === undefined || file === undefined || readTrusted(`${dir}/pki`, "ca") !== access.ca)
    return isServer ? [{ id: "conflict", message: `${name} still counts for the quorum`, fix }] : [];
  try {
    const servers = knownServers(dir, file).filter((server) => server.name !== name);
    await removeFromStore({ pkiDir: `${dir}/pki`, servers }, name);
    return [];
  } catch (thrown) {
    return [{ id: "conflict", message: `failed to remove ${name} from the store: ${errorFrom(thrown).message}`, fix }];
  }
}
