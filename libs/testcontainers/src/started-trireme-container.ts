import { errorFrom, pollUntil } from "@trireme/base";
import { type GrpcClient, type Manifest, PROJECTS, connect } from "@trireme/grpc-client";
import {
  AbstractStartedContainer,
  type StartedTestContainer,
  type StoppedTestContainer,
  getContainerRuntimeClient,
} from "testcontainers";
import { type Application, RunningApplication } from "./application.ts";
import { type Action, type HostState, afterAction } from "./health.ts";
import type { Session, Shape } from "./session.ts";

export interface DeployOptions {
  /** The name of the project and its namespace. Default: that of `tri up`. */
  readonly projectName?: string;
  /** Variables for `${NAME}`. They take precedence over those of this process and of `.env`. */
  readonly variables?: Readonly<Record<string, string>>;
  readonly profiles?: readonly string[];
  /** How long the services may take to become ready. Default: 5 minutes. */
  readonly timeoutMs?: number;
}

/** The output of `tri compose config`. */
interface ComposeConfig {
  readonly name: string;
  readonly services: Readonly<Record<string, { image?: string; build?: unknown; pull_policy?: string }>>;
}

const ROLLOUT_MS = 300_000;
const LEADER_MS = 60_000;

const numbered = (role: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${role}${i + 1}`);

/** A running cluster. All its ports are on 127.0.0.1. */
export class StartedTriremeContainer extends AbstractStartedContainer {
  /** The names of the servers: server1 and up. */
  readonly servers: readonly string[];
  /** The names of the nodes: node1 and up. */
  readonly nodes: readonly string[];
  readonly #session: Session;
  readonly #client: GrpcClient;
  readonly #hasDisks: boolean;
  readonly #hosts = new Map<string, HostState>();
  readonly #applications = new Map<string, RunningApplication>();
  #stopped: Promise<StoppedTestContainer> | undefined;

  /** Use `TriremeContainer.start`. */
  constructor(container: StartedTestContainer, session: Session, { servers, nodes, diskBytes }: Shape) {
    super(container);
    this.servers = numbered("server", servers);
    this.nodes = numbered("node", nodes);
    this.#session = session;
    this.#hasDisks = diskBytes !== undefined;
    this.#client = connect({ kubeconfig: session.kubeconfig });
  }

  /** Returns the path of the administrator's kubeconfig. Its address survives the loss of any server. */
  getKubeconfig(): string {
    return this.#session.kubeconfig;
  }

  /** Returns the administrator's gRPC client, which `stop` closes. */
  getClient(): GrpcClient {
    return this.#client;
  }

  /** Returns a `prometheus.yml` for a Prometheus server on this machine. It lists the hosts that are up. */
  getScrapeConfig(): Promise<string> {
    return this.#session.scrapeConfig();
  }

  /** Returns the folder with the timeline. The logs are added when the cluster stops. */
  getLogDirectory(): string {
    return this.#session.timeline.directory;
  }

  /** Returns the workloads of a namespace, however they were deployed. */
  getApplication(namespace = "default"): Application {
    const application =
      this.#applications.get(namespace) ?? new RunningApplication(namespace, this.#client, this.#session, this.#hosts);
    this.#applications.set(namespace, application);
    return application;
  }

  /** Sends images of the Docker engine, or archives of `docker save`, to all nodes. */
  async loadImage(...images: string[]): Promise<void> {
    this.#session.timeline.note((await this.#session.tri(["image", "push", ...images])).trim());
  }

  /**
   * Deploys compose files as `tri up` does, and waits until their services are ready. Builds the images of `build:`,
   * and loads those that the Docker engine has. Rejects with the cause if the release fails.
   */
  async deploy(files: string | readonly string[], options: DeployOptions = {}): Promise<Application> {
    const { projectName, variables, profiles = [], timeoutMs = ROLLOUT_MS } = options;
    const seconds = Math.ceil(timeoutMs / 1000);
    const { timeline } = this.#session;
    const tri = (...args: string[]): Promise<string> => {
      const project = [
        ...[files].flat().map((file) => `--file=${file}`),
        ...profiles.map((profile) => `--profile=${profile}`),
        ...(projectName === undefined ? [] : [`--project-name=${projectName}`]),
      ];
      return this.#session.tri([...args, ...project], variables);
    };
    timeline.note(`deploying ${String(files)}`);
    const config = JSON.parse(await tri("compose", "config", "--format=json")) as ComposeConfig;
    const images = await imagesOfEngine(config);
    if (images.length > 0) await this.loadImage(...images);
    // Without --detach, the command would also wait for the addresses of the nodes, which this machine cannot reach.
    timeline.note((await tri("apply", "--detach", `--timeout=${seconds}s`)).trim());
    // The release has its own timeout, which a health check can extend.
    const wait = { namespace: config.name, timeoutSeconds: 2 * seconds };
    return this.#rollOut(config.name, this.#client.wait(PROJECTS, config.name, wait));
  }

  /**
   * Releases a manifest, given as its text or as objects, and waits until its workloads have rolled out. They must share
   * a namespace. Returns the application of `namespace`, which also applies to objects without one.
   */
  apply(manifest: Manifest, options: { namespace?: string; timeoutMs?: number } = {}): Promise<Application> {
    const { namespace, timeoutMs = ROLLOUT_MS } = options;
    const timeoutSeconds = Math.ceil(timeoutMs / 1000);
    return this.#rollOut(namespace ?? "default", this.#client.deploy({ manifest, namespace, timeoutSeconds }));
  }

  /** Returns the server that leads the store. Waits for an election, and rejects if none succeeds within a minute. */
  async leader(): Promise<string> {
    const find = async (): Promise<string | undefined> => {
      const { servers } = JSON.parse(await this.#run("tri status -o json")) as {
        servers: { name: string; leader: boolean }[];
      };
      return servers.find(({ leader }) => leader)?.name;
    };
    const name = await pollUntil(find, { intervalMs: 250, timeoutMs: LEADER_MS });
    if (name === undefined) throw this.#session.timeline.failure("the store has no leader");
    return name;
  }

  /** Cuts the power of hosts. Their peers receive no reset. Only with `withDisks()`, unsynced writes are lost. */
  kill(...hosts: string[]): Promise<void> {
    return this.#act("kill", hosts);
  }

  /** Boots killed hosts. Does not wait until they are ready. */
  start(...hosts: string[]): Promise<void> {
    return this.#act("start", hosts);
  }

  /** Stops all processes and containers of hosts. Their kernel still accepts connections. */
  freeze(...hosts: string[]): Promise<void> {
    return this.#act("freeze", hosts);
  }

  /** Resumes frozen hosts. */
  thaw(...hosts: string[]): Promise<void> {
    return this.#act("thaw", hosts);
  }

  /** Disconnects each of the hosts from all others and from visitors. They keep running. */
  partition(...hosts: string[]): Promise<void> {
    return this.#act("cut", hosts);
  }

  /** Blocks all writes to the disks of hosts. Needs `withDisks()`. */
  stall(...hosts: string[]): Promise<void> {
    if (!this.#hasDisks) return Promise.reject(new Error("the hosts have no disks to stall: add withDisks()"));
    return this.#act("stall", hosts);
  }

  /** Ends the partition and the stall of hosts. */
  heal(...hosts: string[]): Promise<void> {
    return this.#act("heal", hosts);
  }

  /** Saves the logs, prints their folder, and removes the container with all its data. */
  override stop(): Promise<StoppedTestContainer> {
    return (this.#stopped ??= this.#stop());
  }

  override restart(): Promise<never> {
    return Promise.reject(new Error("the container of a cluster cannot restart; kill and start its hosts instead"));
  }

  async #stop(): Promise<StoppedTestContainer> {
    await Promise.all([...this.#applications.values()].map((one) => one.stopRequests()));
    this.#client.close();
    this.#session.timeline.note("stopping the cluster");
    await this.#session.stop();
    console.info(`The timeline and the logs of the Trireme cluster are in ${this.getLogDirectory()}`);
    return { getId: () => this.getId(), copyArchiveFromContainer: (path) => this.copyArchiveFromContainer(path) };
  }

  async #rollOut(namespace: string, rollout: Promise<unknown>): Promise<Application> {
    const { timeline } = this.#session;
    await rollout.catch((cause: unknown) => {
      throw timeline.failure(`failed to deploy to ${namespace}: ${errorFrom(cause).message}`, cause);
    });
    timeline.note(`deployed to ${namespace}`);
    return this.getApplication(namespace);
  }

  async #act(action: Action, hosts: readonly string[]): Promise<void> {
    this.#session.timeline.note(`${action} ${hosts.join(" ")}`);
    // The engine may have another clock than this machine.
    const now = Number(await this.#run('tri local "$@" >&2 && date +%s%3N', action, ...hosts));
    for (const host of hosts) this.#hosts.set(host, afterAction(this.#hosts.get(host), action, now));
  }

  /** Runs a script in the container, and returns its output. */
  async #run(script: string, ...args: string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.exec(["sh", "-c", script, "sh", ...args]);
    if (exitCode !== 0) throw this.#session.timeline.failure(stderr.trim());
    if (stderr !== "") this.#session.timeline.note(stderr.trim());
    return stdout;
  }
}

/** Returns the images that compose would take from the engine instead of building or pulling them. */
async function imagesOfEngine({ services }: ComposeConfig): Promise<string[]> {
  const all = Object.values(services);
  const others = new Set(all.filter((one) => one.build || one.pull_policy === "always").map(({ image }) => image));
  const names = new Set(all.flatMap(({ image }) => (image === undefined || others.has(image) ? [] : image)));
  const { dockerode } = (await getContainerRuntimeClient()).container;
  const found = await Promise.all(
    [...names].map((name) =>
      dockerode
        .getImage(name)
        .inspect()
        .then(
          () => [name],
          (error: { statusCode?: number }) => (error.statusCode === 404 ? [] : Promise.reject(error)),
        ),
    ),
  );
  return found.flat();
}
