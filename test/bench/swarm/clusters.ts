/** Starts three machines of either system, each with one replica of compose.yaml. */
import { join } from "node:path";
import { VERSION } from "@trireme/base";
import { startPrivateEngine } from "../../containers/engine.ts";
import { CLUSTER, ROOT, containerTask, isReady, livePods, settledStatus, triOk } from "../../e2e/cluster.ts";
import { eventually, expectThat, must, run } from "../../e2e/process.ts";

const FILE = join(import.meta.dirname, "compose.yaml");
const SWITCH = `switch-${CLUSTER}`;
const addressOf = (index: number): string => `198.18.0.${index + 1}`;

interface Machine {
  /** Whether it is the Raft leader. */
  readonly isLeader: boolean;
  /** The path of its network namespace, whose link is eth0. */
  readonly network: string;
  /** The folder of its replica's process in /proc. */
  readonly replica: string;
  kill(): Promise<unknown>;
}

export interface Cluster {
  readonly version: string;
  readonly machines: readonly Machine[];
}

/** Starts an engine whose only link leads to the bridge in {@link SWITCH}. */
async function startEngine(index: number, cleanup: AsyncDisposableStack) {
  const name = `trireme-docker-${CLUSTER}${index}`;
  const setup = [
    // Overlay networks write to /var/lib/docker, whatever the engine's data-root is.
    "mount -t tmpfs tmpfs /var/lib",
    // Like Trireme's daemons, dockerd gets a CPU weight above that of other work on the machine.
    `echo 0 >/sys/fs/cgroup/cpu/${name}/cgroup.procs || true`,
  ].join("; ");
  const engine = await startPrivateEngine(`/var/tmp/${name}`, { iptables: true, "ip-forward": true }, setup);
  cleanup.defer(() => engine.stop());
  const docker = async (...args: string[]): Promise<string> =>
    (await must("docker", args, { env: { DOCKER_HOST: engine.url } })).trim();
  const port = `link add port${index} up master bridge0 type veth peer name eth0 netns ${engine.network}`;
  await must("ip", ["-n", SWITCH, ...port.split(" ")]);
  const input = `address add ${addressOf(index)}/24 dev eth0\nlink set eth0 up\n`;
  await must("nsenter", [`--net=${engine.network}`, "ip", "-batch", "-"], { input });
  await docker("load", "--input", join(ROOT, ".build/images/images.tar"));
  return { ...engine, docker };
}

export async function startSwarm(cleanup: AsyncDisposableStack): Promise<Cluster> {
  // An interrupted run leaves the namespace.
  await run("ip", ["netns", "delete", SWITCH]);
  await must("ip", ["netns", "add", SWITCH]);
  cleanup.defer(async () => void (await must("ip", ["netns", "delete", SWITCH])));
  await must("ip", ["-n", SWITCH, "link", "add", "bridge0", "up", "type", "bridge"]);
  const engines = await Promise.all([0, 1, 2].map((index) => startEngine(index, cleanup)));
  const first = engines[0]!.docker;
  await first("swarm", "init", "--advertise-addr", addressOf(0));
  const token = await first("swarm", "join-token", "--quiet", "manager");
  for (const { docker } of engines.slice(1)) await docker("swarm", "join", "--token", token, addressOf(0));
  await eventually("three managers are ready", async () => {
    const nodes = await first("node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}");
    expectThat(nodes.match(/Ready (?:Leader|Reachable)/g)?.length === 3, nodes);
  });
  await first("stack", "deploy", "--resolve-image", "never", "--compose-file", FILE, "bench");
  const machines: Machine[] = [];
  for (const { docker, network, stop } of engines) {
    const pid = await eventually("each machine has a replica", async () =>
      docker("inspect", "--format", "{{.State.Pid}}", await docker("ps", "--quiet")),
    );
    const isLeader = (await docker("node", "inspect", "--format", "{{.ManagerStatus.Leader}}", "self")) === "true";
    // The PID is one of the engine's namespace.
    machines.push({ isLeader, network, replica: join(network, "../../root/proc", pid), kill: stop });
  }
  return { version: await first("version", "--format", "{{.Server.Version}}"), machines };
}

export async function startTrireme(cleanup: AsyncDisposableStack): Promise<Cluster> {
  await triOk("down", "--purge");
  cleanup.defer(async () => void (await triOk("down", "--purge")));
  await triOk("up", "--small", "--servers", "3", "-f", FILE, "-p", "bench");
  const pods = (await livePods("app.kubernetes.io/name=web", "bench")).filter(isReady);
  const machines: Machine[] = [];
  for (const { name, leader, netns } of (await settledStatus()).servers) {
    const pod = pods.find(({ spec }) => spec.nodeName === name);
    expectThat(pod !== undefined, `${name} has no replica`);
    const replica = `/proc/${(await containerTask(pod)).pid}`;
    const kill = () => triOk("local", "kill", name);
    machines.push({ isLeader: leader, network: `/run/netns/${netns}`, replica, kill });
  }
  return { version: VERSION, machines };
}
