/** One machine each of Docker Compose, Swarm and Trireme, behind one interface. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { VERSION, sleep } from "@trireme/base";
import { attachDisk } from "@trireme/cli";
import { cgroupRoots, createCgroup, removeCgroup } from "@trireme/machine";
import type { ImageStore } from "../../containers/containerd-store.ts";
import { composePath, linkToMachine, startPrivateEngine } from "../../containers/engine.ts";
import { type Any, CLUSTER, ROOT, status, triOk } from "../../e2e/cluster.ts";
import { type Finished, eventually, expectThat, must, run, within } from "../../e2e/process.ts";
import { type Site, composeFile } from "./application.ts";

const TIMEOUT_MS = 300_000;
const DISK_GIB = 8;

export interface Machine {
  readonly system: "Compose" | "Swarm" | "Trireme";
  readonly version: string;
  /** Has the published ports. */
  readonly address: string;
  /** Contains all its processes. */
  readonly cgroup: string;
  /** The folder of its state. */
  readonly data: string;
  /** Deploys a site, and waits for the outcome. */
  up(site: Site): Promise<Finished>;
  /** Runs a command of docker compose. Swarm has only `down`. */
  command(site: Site, ...args: string[]): Promise<unknown>;
  powerOff(): Promise<unknown>;
  powerOn(): Promise<unknown>;
}

export interface Lab {
  /** The parent of the sites' folders. */
  readonly folder: string;
  readonly images: Readonly<Record<"app" | "base", string>>;
  /** Whether each machine has a loop disk, whose writes can be counted. It makes them slower. */
  readonly hasDisks: boolean;
  /** The default is overlay2, with this machine's Docker. */
  readonly store: ImageStore | undefined;
  readonly cleanup: AsyncDisposableStack;
}

/** Trireme builds with the engine of Compose. */
export async function startMachines(lab: Lab): Promise<Machine[]> {
  const engine = await startEngine(lab, 0);
  await engine.docker("load", "--input", lab.images.base);
  return [await startTrireme(lab, engine.env), await startCompose(lab, engine), await startSwarm(lab)];
}

/** Writes the compose file of a site, and returns the options of a command in its folder. */
function inFolderOf(lab: Lab, site: Site, env: Readonly<Record<string, string>>, isSwarm = false) {
  const cwd = join(lab.folder, site.name);
  mkdirSync(cwd, { recursive: true });
  writeFileSync(join(cwd, "compose.yaml"), composeFile(site, isSwarm));
  return { cwd, env, timeoutMs: TIMEOUT_MS };
}

async function startTrireme(lab: Lab, docker: Readonly<Record<string, string>>): Promise<Machine> {
  await triOk("down", "--purge");
  lab.cleanup.defer(async () => void (await triOk("down", "--purge")));
  await triOk("up", "--small", ...(lab.hasDisks ? ["--disk-size", `${DISK_GIB}Gi`] : []));
  await triOk("image", "load", lab.images.app);
  const { kubeconfig, nodes } = await status();
  const { address, name } = nodes[0]!;
  // An installed release does not check its sources for changes.
  const env = { ...docker, KUBECONFIG: kubeconfig, TRIREME_CLUSTER: CLUSTER, TRIREME_NO_BUILD: "1" };
  const program = join(ROOT, "tri");
  return {
    system: "Trireme",
    version: VERSION,
    address,
    cgroup: `/trireme/${CLUSTER}/${name}`,
    data: `/var/lib/trireme/${CLUSTER}/hosts/${name}`,
    // On a server, `up` does the same. Here it would also check the local cluster.
    up: (site) => run(program, ["apply"], inFolderOf(lab, site, env)),
    command: (site, ...args) => must(program, args, inFolderOf(lab, site, env)),
    powerOff: () => triOk("local", "kill", name),
    powerOn: () => must(program, ["local", "start", name], { env, timeoutMs: TIMEOUT_MS }),
  };
}

/** Starts a Docker engine whose only link leads to this machine. */
async function startEngine({ cleanup, folder, hasDisks, images, store }: Lab, index: number) {
  const link = `trireme-bench${index}`;
  const dir = `/var/tmp/${link}`;
  const data = `${dir}-data`;
  cleanup.defer(async () => void (await must("rm", ["-rf", data, `${data}.img`])));
  if (hasDisks) {
    await attachDisk({ image: `${data}.img`, bytes: DISK_GIB * 2 ** 30, dir: data });
    cleanup.defer(async () => void (await must("umount", [data])));
  }
  const cgroup = `/${link}-machine`;
  createCgroup(`${cgroup}/system`);
  cleanup.defer(() => removeCgroup(cgroup));
  const { address, setup: linkSetup } = linkToMachine(dir, index);
  const setup = [
    ...cgroupRoots().map((root) => `echo 0 >${root}${cgroup}/system/cgroup.procs`),
    // Overlay networks write to /var/lib/docker, whatever the engine's data-root is.
    "mount -t tmpfs tmpfs /var/lib",
    ...linkSetup,
    store?.setup ?? ":",
  ];
  const settings = { iptables: true, "ip-forward": true, "data-root": data, "cgroup-parent": `${cgroup}/containers` };
  const engine = await startPrivateEngine(dir, { ...settings, ...store?.settings }, setup.join("; "));
  cleanup.defer(() => engine.stop());
  const env = { DOCKER_HOST: engine.url, DOCKER_CONFIG: join(folder, link), ...store?.env };
  const docker = async (...args: string[]): Promise<string> => (await must("docker", args, { env })).trim();
  await docker("load", "--input", images.app);
  const version = await docker("version", "--format", "{{.Server.Version}}");
  const machine = { version, address, cgroup, data, powerOff: engine.powerOff, powerOn: engine.powerOn };
  return { docker, env, machine, socket: new URL(engine.url).pathname };
}

async function startCompose(lab: Lab, { env, machine }: Awaited<ReturnType<typeof startEngine>>): Promise<Machine> {
  const program = await composePath();
  return {
    ...machine,
    system: "Compose",
    up: (site) => run(program, ["up", "--detach", "--wait", "--build"], inFolderOf(lab, site, env)),
    command: (site, ...args) => must(program, args, inFolderOf(lab, site, env)),
  };
}

async function startSwarm(lab: Lab): Promise<Machine> {
  const { docker, env, machine, socket } = await startEngine(lab, 1);
  await docker("swarm", "init", "--advertise-addr", machine.address);
  /** Returns the exit code of a deploy, and throws while it continues. `--detach=false` would add 5 s per service. */
  const outcomeOf = async (site: Site): Promise<number> => {
    const all: Any[] = JSON.parse(await must("curl", ["-fsS", "--unix-socket", socket, "docker/services?status=true"]));
    const services = all.filter(({ Spec }) => Spec.Name.startsWith(`${site.name}_`));
    if (services.some(({ UpdateStatus }) => UpdateStatus?.State === "paused")) return 1;
    for (const { ServiceStatus, Spec, UpdateStatus } of services)
      expectThat(ServiceStatus.RunningTasks === 1 && UpdateStatus?.State !== "updating", `${Spec.Name} is starting`);
    return 0;
  };
  return {
    ...machine,
    system: "Swarm",
    async up(site) {
      const args = ["stack", "deploy", "--resolve-image=never", "--compose-file=compose.yaml", site.name];
      const stdout = await must("docker", args, inFolderOf(lab, site, env, true));
      // The status of an update appears shortly after its request.
      await sleep(100);
      return { code: await within(TIMEOUT_MS, "the stack is deployed", () => outcomeOf(site)), stdout, stderr: "" };
    },
    async command(site, verb) {
      expectThat(verb === "down", `Swarm has no command ${verb}`);
      await docker("stack", "rm", site.name);
      await eventually("the stack is removed", async () => {
        expectThat((await docker("network", "ls", "-qf", `name=${site.name}_`)) === "", "its network exists");
      });
    },
  };
}
