/** Docker and Trireme behind one interface. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type Pod, isPodTerminal } from "@trireme/api";
import { busyboxImage } from "../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../deploy/images/image.ts";
import { composePath, startPrivateEngine } from "../containers/engine.ts";
import { type Any, CLUSTER, ROOT, adminCredentials, leaveNamespace, status, triOk } from "../e2e/cluster.ts";
import { expectThat, must } from "../e2e/process.ts";
import { IMAGES } from "./project.ts";

export const PROBE = join(import.meta.dirname, "probe.sh");
/** Starts the names of external networks. */
export const JOINT = "joint";
/** An address of Docker's machine. The default is that of its default bridge, which this engine lacks. */
const DOCKER_GATEWAY = "192.0.2.1";
/** Starts the cluster from a shell whose settings no container may have. */
const ODD_SHELL = 'umask 077; ulimit -S -s 4096; ulimit -S -t 99999; TRIREME_OF_THE_SHELL=1 exec "$@"';
const MACHINES = ["server1", "node1"];

export interface Side {
  /** The parent of the projects' folders. */
  readonly folder: string;
  readonly program: string;
  readonly env: Readonly<Record<string, string>>;
  /** The network namespace from which containers and published ports are reachable. */
  readonly network: () => string;
  /** The network namespace of the user's machine, which has the ports on 127.0.0.1. */
  readonly machine: () => string;
  /** Provides an external network until `cleanup` is disposed. */
  readonly addNetwork: (name: string, cleanup: AsyncDisposableStack) => Promise<void>;
  /** Translates the arguments of docker compose. */
  readonly translate: (args: readonly string[]) => readonly string[];
  /** Returns the addresses of a project's running containers, or undefined while one starts or ends. */
  readonly addresses: (project: string) => Promise<string[] | undefined>;
  /** Returns the number of a project's running containers that count as unhealthy. */
  readonly unhealthy: (project: string) => Promise<number>;
  /** Cuts the power of all machines, and starts them again. */
  readonly reboot: () => Promise<void>;
  readonly remove: (project: string) => Promise<unknown>;
}

async function responseOf(request: http.ClientRequest): Promise<Any> {
  const [response] = (await once(request, "response", { signal: AbortSignal.timeout(120_000) })) as [
    http.IncomingMessage,
  ];
  const body = await text(response);
  expectThat(response.statusCode === 200, `${request.path}: ${response.statusCode} ${body}`);
  return JSON.parse(body);
}

/** Writes an archive with the images of all services, and returns its path. */
export async function writeImages(folder: string): Promise<string> {
  const folders = ["app", "data", "data/own", "data/shared", "data/anonymous", "data/image"];
  const layer = await layerOf([
    ...folders.map((path) => ({ type: "directory", path, mode: 0o777 }) as const),
    { type: "file", path: "data/own/from-image", content: Buffer.alloc(0) },
    { type: "file", path: "bin/probe", content: readFileSync(PROBE), mode: 0o755 },
    { type: "symlink", path: "www/cgi-bin/probe", target: "/bin/probe" },
  ]);
  const layers = [...(await busyboxImage()).layers, layer];
  const images = [
    { name: IMAGES.plain, layers, config: { entrypoint: [] } },
    { name: IMAGES.withVolume, layers, config: { entrypoint: [], volumes: ["/data/image"] } },
  ];
  const path = join(folder, "images.tar");
  writeFileSync(path, await packImages(images, process.arch));
  return path;
}

export async function startDocker(folder: string, images: string, cleanup: AsyncDisposableStack): Promise<Side> {
  const program = await composePath();
  const settings = {
    iptables: true,
    "ip-forward": true,
    "userland-proxy": true,
    "host-gateway-ip": DOCKER_GATEWAY,
    "default-address-pools": [{ base: "172.20.0.0/16", size: 24 }],
  };
  const setup = `ip address add ${DOCKER_GATEWAY} dev lo`;
  const engine = await startPrivateEngine(`/var/tmp/trireme-docker-${CLUSTER}`, settings, setup);
  cleanup.defer(() => engine.stop());
  const socketPath = new URL(engine.url).pathname;
  const curl = (path: string, ...args: string[]) =>
    must("curl", ["-fsS", "--unix-socket", socketPath, ...args, `http://docker/${path}`]);
  await curl("images/load", "-XPOST", "-T", images);
  const containersOf = (project: string): Promise<Any[]> => {
    const filters = encodeURIComponent(JSON.stringify({ label: [`com.docker.compose.project=${project}`] }));
    return responseOf(http.get({ socketPath, path: `/containers/json?filters=${filters}` }));
  };
  const env = { DOCKER_HOST: engine.url, DOCKER_CONFIG: folder, XDG_RUNTIME_DIR: folder };
  return {
    folder,
    program,
    env,
    network: () => engine.network,
    machine: () => engine.network,
    async addNetwork(name, scope) {
      await curl("networks/create", "--json", JSON.stringify({ Name: name }));
      scope.defer(async () => void (await curl(`networks/${name}`, "-XDELETE")));
    },
    translate: (args) => (args[0] === "up" ? args.toSpliced(1, 0, "--detach") : args),
    async addresses(project) {
      const list = await containersOf(project);
      if (list.some(({ State }) => State !== "running")) return undefined;
      // A pod has one address on all its networks. Of a container's, another project can reach only this one.
      return list.map(({ NetworkSettings }) => {
        const networks = Object.entries<Any>(NetworkSettings.Networks);
        return (networks.find(([name]) => name.startsWith(JOINT)) ?? networks[0])?.[1].IPAddress;
      });
    },
    unhealthy: async (project) => (await containersOf(project)).filter((one) => /unhealthy/.test(one.Status)).length,
    reboot: () => engine.powerOff().then(engine.powerOn),
    remove: (project) =>
      must(program, ["-p", project, "down", "--volumes", "--remove-orphans"], { env, cwd: "/", timeoutMs: 300_000 }),
  };
}

export async function startTrireme(folder: string, images: string, cleanup: AsyncDisposableStack): Promise<Side> {
  await triOk("down", "--purge");
  cleanup.defer(async () => void (await triOk("down", "--purge")));
  const up = [join(ROOT, "tri"), "up", "--servers", "1", "--nodes", "1", "--cluster", CLUSTER];
  await must("sh", ["-c", ODD_SHELL, "sh", ...up], { cwd: ROOT, timeoutMs: 170_000 });
  // All further commands use this build, even if the sources change.
  process.env.TRIREME_NO_BUILD = "1";
  await triOk("image", "load", images);
  const { server, ...identity } = await adminCredentials();
  const agent = new https.Agent({ ...identity, keepAlive: true, timeout: 3_000 });
  const { kubeconfig, nodes } = await status();
  const podsOf = async (project: string): Promise<Pod[]> => {
    const list = await responseOf(https.get(`${server}/api/v1/namespaces/${project}/pods`, { agent }));
    return (list.items as Pod[]).filter((pod) => !isPodTerminal(pod));
  };
  return {
    folder,
    program: join(ROOT, "tri"),
    env: { KUBECONFIG: kubeconfig, TRIREME_CLUSTER: CLUSTER },
    network: () => `/run/netns/${nodes[0]!.netns}`,
    machine: () => `/proc/${process.pid}/ns/net`,
    addNetwork: () => Promise.resolve(),
    // `up` would also take the lock of the cluster.
    translate: (args) => (args[0] === "up" ? args.with(0, "apply") : args),
    async addresses(project) {
      const pods = await podsOf(project);
      const stateOf = (pod: Pod) => pod.status?.containerStatuses?.[0]?.state ?? { waiting: {} };
      if (pods.some((pod) => pod.metadata.deletionTimestamp ?? stateOf(pod).waiting)) return undefined;
      return pods.filter((pod) => stateOf(pod).running).map((pod) => pod.status!.podIP!);
    },
    async unhealthy(project) {
      const containers = (await podsOf(project)).flatMap((pod) => pod.status?.containerStatuses ?? []);
      return containers.filter(({ ready, started }) => started && !ready).length;
    },
    async reboot() {
      for (const name of MACHINES) await triOk("local", "kill", name);
      for (const name of MACHINES) await triOk("local", "start", name);
    },
    remove: leaveNamespace,
  };
}
