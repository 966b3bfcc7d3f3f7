import { createInterface } from "node:readline";
import { PassThrough } from "node:stream";
import {
  GenericContainer,
  PullPolicy,
  type StartedTestContainer,
  Wait,
  getContainerRuntimeClient,
} from "testcontainers";
import type { Compose, Machine } from "./compose.ts";

/** Name prefix for the suite's Docker objects, since the engine may be shared. */
const PREFIX = "trireme-chaos";
/** Name of the network's bridge, at most 15 characters. */
export const BRIDGE = "trichaosbr";
/** Startup timeout of a machine. Startup takes about ten seconds on an idle two-core host. */
const START_MS = 90_000;

type Client = Awaited<ReturnType<typeof getContainerRuntimeClient>>;

/** A container configured from the compose file. Settings that testcontainers lacks are passed directly to Docker. */
class MachineContainer extends GenericContainer {
  constructor(machine: Machine) {
    super(machine.image);
    this.withName(`${PREFIX}-${machine.name}`)
      .withNetworkMode(PREFIX)
      .withHostname(machine.hostname)
      .withEnvironment({ ...machine.environment })
      .withAddedCapabilities(...machine.capAdd)
      .withDroppedCapabilities(...machine.capDrop)
      .withSecurityOpt(...machine.securityOpt)
      .withTmpFs({ ...machine.tmpfs })
      .withBindMounts(Object.entries(machine.volumes).map(([target, name]) => ({ source: volumeOf(name), target })))
      .withPullPolicy(PullPolicy.neverPull())
      // Run the image's health check command directly instead of waiting for its interval.
      .withWaitStrategy(Wait.forSuccessfulCommand("host-healthy"))
      .withStartupTimeout(START_MS);
    // This field is missing from the testcontainers type definitions.
    if (machine.cgroup !== undefined) Object.assign(this.hostConfig, { CgroupnsMode: machine.cgroup });
    this.hostConfig.RestartPolicy = { Name: machine.restart };
    this.createOpts.StopTimeout = machine.stopGraceSeconds;
    this.createOpts.NetworkingConfig = { EndpointsConfig: { [PREFIX]: addressConfig(machine) } };
  }
}

function volumeOf(name: string): string {
  return `${PREFIX}-${name}`;
}

function addressConfig(machine: Machine) {
  return { IPAMConfig: { IPv4Address: machine.address } };
}

/** Handle for controlling a started machine. */
export class Host {
  readonly machine: Machine;
  private readonly container: StartedTestContainer;
  private readonly client: Client;

  constructor(machine: Machine, container: StartedTestContainer, client: Client) {
    this.machine = machine;
    this.container = container;
    this.client = client;
  }

  get name(): string {
    return this.machine.name;
  }

  get address(): string {
    return this.machine.address;
  }

  private get docker() {
    return this.client.container.dockerode.getContainer(this.container.getId());
  }

  private get network() {
    return this.client.container.dockerode.getNetwork(PREFIX);
  }

  /** Runs a command in the container and returns its output. Throws with the output if it fails. */
  async exec(...command: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.container.exec(command);
    if (exitCode !== 0) throw new Error(`${this.name}: ${command.join(" ")}: exit ${exitCode}\n${stdout}\n${stderr}`);
    return stdout;
  }

  /** Runs a command in the container and calls `onLine` for each line of its output. Resolves when it ends. */
  async follow(command: readonly string[], onLine: (line: string) => void): Promise<void> {
    const exec = await this.docker.exec({ Cmd: [...command], AttachStdout: true });
    const stream = await exec.start({ hijack: true, stdin: false });
    const text = new PassThrough();
    this.docker.modem.demuxStream(stream, text, text);
    stream.on("end", () => text.end()).on("error", () => text.end());
    for await (const line of createInterface({ input: text })) onLine(line);
  }

  /** Kills all processes at once, like a power failure. */
  kill(): Promise<unknown> {
    return this.docker.kill({ signal: "SIGKILL" });
  }

  /** Starts the stopped machine, keeping its existing volumes. */
  start(): Promise<unknown> {
    return this.docker.start();
  }

  /** Restarts the machine like `docker restart`, with SIGTERM. */
  restart(): Promise<unknown> {
    return this.docker.restart({ t: this.machine.stopGraceSeconds });
  }

  /** Disconnects the machine from the network. */
  disconnect(): Promise<unknown> {
    return this.network.disconnect({ Container: this.container.getId() });
  }

  /** Reconnects the machine to the network with its original IP address. */
  reconnect(): Promise<unknown> {
    return this.network.connect({ Container: this.container.getId(), EndpointConfig: addressConfig(this.machine) });
  }

  /** Returns the container state reported by Docker. */
  async state(): Promise<HostState> {
    const { State, NetworkSettings, RestartCount } = await this.docker.inspect();
    return {
      running: State.Running,
      startedAt: State.StartedAt,
      health: State.Health?.Status,
      attached: PREFIX in NetworkSettings.Networks,
      restarts: RestartCount as number,
    };
  }

  async logs(lines: number): Promise<string> {
    const log = await this.docker.logs({ stdout: true, stderr: true, tail: lines });
    return log.toString();
  }
}

export interface HostState {
  readonly running: boolean;
  readonly startedAt: string;
  readonly health: string | undefined;
  readonly attached: boolean;
  readonly restarts: number;
}

/** Loads an archive of images into the engine. */
export async function loadImages(archive: string): Promise<void> {
  const { dockerode } = (await getContainerRuntimeClient()).container;
  const response = await dockerode.loadImage(archive, { quiet: true });
  await new Promise((resolve, reject) => response.on("error", reject).on("end", resolve).resume());
}

/** Creates the network defined in the compose file. */
export async function createNetwork({ network }: Compose): Promise<void> {
  const { dockerode } = (await getContainerRuntimeClient()).container;
  await dockerode.createNetwork({
    Name: PREFIX,
    Driver: "bridge",
    IPAM: { Config: [{ Subnet: network.subnet }] },
    Options: { "com.docker.network.bridge.name": BRIDGE },
  });
}

/** Starts one machine and waits until it is healthy. */
export async function startMachine(machine: Machine): Promise<Host> {
  const client = await getContainerRuntimeClient();
  const container = await new MachineContainer(machine).start();
  return new Host(machine, container, client);
}

/** Removes the suite's containers, volumes and network, including any left by an earlier run. */
export async function removeMachines(compose: Compose): Promise<void> {
  const { dockerode } = (await getContainerRuntimeClient()).container;
  const all = await dockerode.listContainers({ all: true, filters: { name: [`^/${PREFIX}-`] } });
  await Promise.all(all.map(({ Id }) => dockerode.getContainer(Id).remove({ force: true, v: true })));
  const wanted = new Set(compose.machines.flatMap(({ volumes }) => Object.values(volumes).map(volumeOf)));
  const { Volumes } = await dockerode.listVolumes();
  const volumes = Volumes.filter(({ Name }) => wanted.has(Name));
  await Promise.all(volumes.map(({ Name }) => dockerode.getVolume(Name).remove()));
  for (const { Id, Name } of await dockerode.listNetworks()) {
    if (Name === PREFIX) await dockerode.getNetwork(Id).remove();
  }
}
