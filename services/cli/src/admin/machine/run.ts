import { writeFileSync, writeSync } from "node:fs";
import { TriremeError, errorFrom, ignoringSync } from "@trireme/base";
import {
  type HostFile,
  type Machine,
  PORTS,
  type Programs,
  becomeMember,
  applyPerimeter,
  createPodsCgroup,
  isNode,
  joinedFile,
  openFirewallsOnce,
  readHostFile,
  readLivePid,
  sandboxObstacle,
  signalProcess,
  specFileOf,
  supervisorCommand,
  waitReady,
  writeHostFile,
  writeRunFiles,
} from "@trireme/machine";
import { removeLostMachine } from "@trireme/operations";
import { serverAccess } from "../../shared/access/server-access.ts";
import type { Progress } from "../../shared/progress.ts";
import { builtinImages, hasBuiltinImages, loadImages } from "../../shared/host/images.ts";
import { type Settings, applySettings } from "./settings.ts";
import { cancelShutdown } from "../../shared/host/shutdown.ts";

/** Throws Conflict if the machine has a supervisor. Two would both restart its processes. */
export function checkNotRunning({ dir, name, role }: Machine): void {
  const running = readLivePid(`${dir}/run/supervisor.pid`);
  // After a reboot, this process can have the pid and start time of the previous supervisor.
  if (running === undefined || running.pid === process.pid) return;
  throw new TriremeError("Conflict", `${role} "${name}" is already running with pid ${running.pid}; stop it first`);
}

/** Closes the machine to non-members. Only warns if it cannot, since a server also runs without privileges. */
export async function closePorts(dir: string, file: HostFile, progress: Progress): Promise<void> {
  if (file.address.startsWith("127.")) return;
  await applyPerimeter(dir, file).catch((thrown: unknown) => {
    const cause = errorFrom(thrown).message.split("\n")[0];
    progress.note(`warning: the cluster's ports are open to the network; closing them needs root and nft: ${cause}`);
  });
}

/**
 * Replaces this process with the machine's supervisor, so that the command line does not stay in memory. The supervisor
 * runs this command again: with `--post-start` for {@link finishStart} and when the machine cannot continue.
 */
export function execSupervisor(host: Machine, file: HostFile, programs: Programs): never {
  if (isNode(host)) createPodsCgroup(host.cgroup);
  protectFromOomKiller();
  // The store of a joining server must not start before its member is added.
  writeRunFiles(host, file.phase === "joined" ? file : undefined, programs);
  cancelShutdown(host);
  const obstacle = process.getuid?.() === 0 ? sandboxObstacle(programs) : undefined;
  if (obstacle !== undefined) writeSync(2, `warning: all processes run as root, without a sandbox: ${obstacle}\n`);
  const flags = [
    `--pid-file=${host.dir}/run/supervisor.pid`,
    `--post-start=${JSON.stringify([...process.argv, "--post-start"])}`,
    `--restart=${JSON.stringify(process.argv)}`,
  ];
  return process.execve!(programs.node, [...supervisorCommand(programs, specFileOf(host)), ...flags], process.env);
}

/** Lowers the OOM score that the supervisor's children inherit, as the systemd units do. Containers get their own. */
function protectFromOomKiller(): void {
  // It needs CAP_SYS_RESOURCE, which a container or an ordinary user lacks.
  ignoringSync(["EACCES", "EPERM", "EROFS"], () => writeFileSync("/proc/self/oom_score_adj", "-999"));
}

/** Completes a join, loads the built-in images and waits for readiness. Runs as a child of the supervisor. */
export async function finishStart(
  host: Machine,
  settings: Settings,
  programs: Programs,
  progress: Progress,
): Promise<void> {
  const file = readHostFile(host.dir)!;
  if (file.phase === "admitted") await joinStore(host, file, programs, progress);
  if (isNode(host)) await loadBuiltinImages(host, progress);
  if (host.role === "server") await waitForServer(host, progress);
  await applySettings(host, settings);
  process.stdout.write(describeStarted(host, file));
}

/**
 * Waits for readiness as long as the supervisor runs. A failure would stop the supervisor, although the server may only
 * be waiting for a quorum.
 */
async function waitForServer(host: Machine, progress: Progress): Promise<void> {
  for (;;) {
    try {
      return await waitReady(host);
    } catch (thrown) {
      const { code, message } = errorFrom(thrown);
      if (code !== "Timeout" || readLivePid(`${host.dir}/run/supervisor.pid`)?.pid !== process.ppid) throw thrown;
      progress.note(`${message}; still waiting`);
    }
  }
}

/** Returns the line that reports a successful start. `file` is the host file from before the start. */
export function describeStarted(
  { name, role, address, externalAddress, withNode }: Machine,
  { cluster, phase }: HostFile,
): string {
  if (role === "node") return `node "${name}" of cluster "${cluster}" runs at ${address}\n`;
  const subject = `${withNode ? "server and node" : "server"} "${name}"`;
  if (phase === "admitted") return `${subject} has joined cluster "${cluster}"\n`;
  return `${subject} of cluster "${cluster}" serves at https://${externalAddress ?? address}:${PORTS.https}\n`;
}

async function loadBuiltinImages(host: Machine, progress: Progress): Promise<void> {
  if (hasBuiltinImages()) {
    await progress.step("images", () => loadImages(host, builtinImages()));
  } else progress.note("no images were built: pods need the pause image trireme.local/pause:1");
}

async function joinStore(host: Machine, file: HostFile, programs: Programs, progress: Progress): Promise<void> {
  const pidOf = (name: string): number | undefined => readLivePid(`${host.dir}/run/${name}.pid`)?.pid;
  const run = async (current: HostFile): Promise<void> => {
    const supervisor = pidOf("supervisor");
    if (supervisor === undefined) throw new TriremeError("Cancelled", "the supervisor has exited");
    if (writeRunFiles(host, current, programs)) signalProcess(supervisor, "SIGHUP");
  };
  // The leader connects to the new store.
  await openFirewallsOnce(host.dir).catch((error: unknown) => {
    progress.note(`warning: failed to open the firewall for the other servers: ${errorFrom(error).message}`);
  });
  await becomeMember(
    host,
    file,
    { isRunning: () => pidOf("store") !== undefined, start: () => run(file) },
    progress.note,
  );
  if (file.replace !== undefined && file.replace !== host.name) {
    const access = await serverAccess(host.dir);
    await removeLostMachine(access.client, file.replace, progress.note).finally(() => access.client.close());
  }
  writeHostFile(host.dir, joinedFile(file));
  await run(joinedFile(file));
}
