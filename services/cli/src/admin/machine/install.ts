import { closeSync, existsSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { TriremeError, pollUntil } from "@trireme/base";
import { type Machine, readLivePid, stopProcesses, waitReady } from "@trireme/machine";
import { mkdirPrivate, writePrivateFile } from "@trireme/pki";
import { replaceFile, runProgram, startProgram } from "@trireme/system";
import type { Progress } from "../../shared/progress.ts";
import { repoRoot } from "../../shared/host/programs.ts";
import { type Environment, environmentPath, readServiceEnvironment } from "../../shared/service-settings.ts";

/** Exists if systemd is the init system; see sd_booted(3). */
export const SYSTEMD_RUNNING = "/run/systemd/system";
export const UNITS_DIR = "/etc/systemd/system";
export const NEEDRESTART_FILE = "/etc/needrestart/conf.d/trireme.conf";
/** Variables that the service needs to find Node.js and to reach registries. */
const INHERITED = /^(PATH|HOME|SSL_CERT_(FILE|DIR)|NODE_EXTRA_CA_CERTS|(HTTPS?|NO)_PROXY)$/i;
/** Options that the data directory stores. In the environment file, they would override those of a later `--install`. */
const STORED =
  /^TRIREME_(NAME|(EXTERNAL_)?ADDRESS|JOIN|TOKEN|REPLACE|WITH_NODE|TLS_SAN|(POD|SERVICE)_CIDR|CLUSTER_NAME)$/;
const START_TIMEOUT_MS = 120_000;
const POLL_MS = 100;

const commandOf = ({ role }: Machine): string => (role === "server" ? "server" : "agent");

/** Returns the systemd units of a machine and their settings by path, for the checkout or release in `root`. */
export function unitsOf(host: Machine, root: string, hasNeedrestart = false): Map<string, string> {
  const unit = `trireme-${commandOf(host)}.service`;
  const sources = new Map([[`${UNITS_DIR}/${unit}`, unit]]);
  if (host.withNode) sources.set(`${UNITS_DIR}/${unit}.d/with-node.conf`, "with-node.conf");
  if (hasNeedrestart) sources.set(NEEDRESTART_FILE, "needrestart.conf");
  const read = (name: string): string =>
    readFileSync(`${root}/deploy/systemd/${name}`, "utf8").replaceAll("/opt/trireme", root);
  return new Map([...sources].map(([path, name]) => [path, read(name)]));
}

/** Returns the environment of the service. It has no join token: everything else is in the data directory. */
export function serviceEnvironment(host: Machine, env: Environment): Environment {
  const inherited = Object.entries(env).filter(([name]) => INHERITED.test(name));
  return { ...Object.fromEntries(inherited), TRIREME_DATA_DIR: host.dir, TRIREME_CGROUP: host.cgroup };
}

/** Returns an environment file with the variables of `env`, and with the other lines of the `previous` one. Pure. */
export function environmentFile(previous: string, env: Environment): string {
  const kept = previous.split("\n").filter((line) => {
    const name = /^\s*(\w+)\s*=/.exec(line)?.[1];
    return name === undefined ? line !== "" : !(name in env) && !STORED.test(name);
  });
  const written = Object.entries(env).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return `${[...written, ...kept].join("\n")}\n`;
}

/** Starts a configured machine as a systemd service or, without systemd, in the background. */
export async function installService(host: Machine, progress: Progress): Promise<void> {
  const command = commandOf(host);
  // A later --install, for example with another option, keeps the proxy variables of the first.
  const env = serviceEnvironment(host, { ...readServiceEnvironment(command), ...process.env });
  if (!existsSync(SYSTEMD_RUNNING)) {
    progress.note(
      `warning: systemd is not running, so this ${host.role} will not start at boot; rerun this command after a reboot`,
    );
    await startDetached(host, env);
    return;
  }
  await writeUnits(host);
  const path = environmentPath(command);
  writePrivateFile(path, environmentFile(existsSync(path) ? readFileSync(path, "utf8") : "", env));
  const unit = `trireme-${command}`;
  await runProgram(["systemctl", "daemon-reload"]);
  await runProgram(["systemctl", "stop", unit]);
  // Stop any supervisor that was started in the foreground, so that the service replaces it.
  await stopProcesses(host.dir, ["supervisor"]);
  await runProgram(["systemctl", "enable", "--now", unit]);
  progress.note(`service ${unit} starts at boot; its output is in journalctl -u ${unit}`);
}

function supervisorPid({ dir }: Machine): number | undefined {
  const pid = readLivePid(`${dir}/run/supervisor.pid`)?.pid;
  // After a reboot, this process can have the pid and start time of the previous supervisor.
  return pid === process.pid ? undefined : pid;
}

/** Returns the systemd unit in which a machine's supervisor is running, if any. */
export function runningUnit(host: Machine): string | undefined {
  const pid = supervisorPid(host);
  if (pid === undefined) return undefined;
  const unit = `trireme-${commandOf(host)}`;
  return readFileSync(`/proc/${pid}/cgroup`, "utf8").includes(`/${unit}.service`) ? unit : undefined;
}

/** Stops a machine's supervisor, if it is running, so that it restarts no process. */
export async function stopSupervisor(host: Machine): Promise<void> {
  if (supervisorPid(host) === undefined) return;
  const unit = runningUnit(host);
  if (unit !== undefined) await runProgram(["systemctl", "stop", unit]);
  await stopProcesses(host.dir, ["supervisor"]);
}

/** Replaces a machine's supervisor by that of this release. A server's unit also restarts its control plane. */
export async function restartSupervisor(host: Machine): Promise<void> {
  const unit = runningUnit(host);
  if (unit === undefined) {
    const fix = `stop and start \`tri ${commandOf(host)}\`, which leaves containers running, and run this command again`;
    throw new TriremeError("Conflict", `the supervisor of "${host.name}" is too old for this release; ${fix}`);
  }
  await waitReady(host);
  await runProgram(["systemctl", "restart", unit]);
  const message = `${unit} did not start`;
  const fix = `see journalctl -u ${unit}`;
  await pollUntil(() => supervisorPid(host), { intervalMs: POLL_MS, timeoutMs: START_TIMEOUT_MS, message, fix });
}

/** Returns the systemd unit that `--install` has created for a machine, if any. It may be stopped. */
export function installedUnit(host: Machine): string | undefined {
  const dir = readServiceEnvironment(commandOf(host))?.["TRIREME_DATA_DIR"];
  return dir === host.dir && existsSync(SYSTEMD_RUNNING) ? `trireme-${commandOf(host)}` : undefined;
}

/** Replaces the units of a machine that runs as a service with those of this release. Restarts nothing. */
export async function updateUnits(host: Machine): Promise<void> {
  if (installedUnit(host) === undefined) return;
  await writeUnits(host);
  await runProgram(["systemctl", "daemon-reload"]);
}

async function writeUnits(host: Machine): Promise<void> {
  for (const [path, text] of unitsOf(host, repoRoot(), existsSync(dirname(NEEDRESTART_FILE)))) {
    mkdirSync(dirname(path), { recursive: true });
    await replaceFile(path, text, { mode: 0o644 });
  }
}

async function startDetached(host: Machine, env: Environment): Promise<void> {
  await stopProcesses(host.dir, ["supervisor"]);
  mkdirPrivate(`${host.dir}/log`);
  const log = openSync(`${host.dir}/log/supervisor.log`, "a", 0o600);
  startProgram([`${repoRoot()}/tri`, commandOf(host)], { detached: true, stdio: ["ignore", log, log], env }).unref();
  closeSync(log);
}
