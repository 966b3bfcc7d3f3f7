import { existsSync } from "node:fs";
import { GenericContainer, ImageName } from "testcontainers";
import { LOCK, REPOSITORY, Session, type Shape, ensureImage } from "./session.ts";
import { StartedTriremeContainer } from "./started-trireme-container.ts";
import { Timeline } from "./timeline.ts";

const MODULES = "/lib/modules";
const STARTUP_MS = 300_000;
/** How long a new container waits for its session. */
const ATTACH_SECONDS = 60;
/** A process that waits for a stalled disk cannot be killed, so the container could not end. */
const RESUME_DISKS = "node /opt/trireme/.build/docker.mjs resume local";

/** A cluster in one privileged container. Each host has its own network namespace and processes. */
export class TriremeContainer extends GenericContainer {
  readonly #hasOwnImage: boolean;
  #shape: Shape = { servers: 1, nodes: 1 };
  #logDirectory: string | undefined;

  /** `image` is one that an earlier start has built. By default, the image is built unless the engine has it. */
  constructor(image?: string) {
    super(image ?? REPOSITORY);
    this.#hasOwnImage = image !== undefined;
    // The container ends with its session and is then removed, so it needs no reaper.
    this.withEntrypoint(["tini", "--", "sh", "-c", `sleep ${ATTACH_SECONDS}; flock ${LOCK} true; ${RESUME_DISKS}`])
      .withAutoCleanup(false)
      .withPrivilegedMode()
      .withTmpFs({ "/run": "exec", "/tmp": "exec" })
      .withEnvironment({ DOCKER_CONFIG: "/run/docker" });
    this.createOpts.Volumes = { "/var/lib/trireme": {} };
    // On other systems, the path refers to the virtual machine of the engine.
    const hasModules = process.platform !== "linux" || existsSync(MODULES);
    Object.assign(this.hostConfig, {
      AutoRemove: true,
      CgroupnsMode: "private",
      // Otherwise the container would route the packets of its neighbours into the cluster.
      Sysctls: { "net.ipv4.ip_forward": "0" },
      Mounts: hasModules ? [{ Type: "bind", Source: MODULES, Target: MODULES, ReadOnly: true }] : [],
    });
  }

  /** Sets the number of servers, from 1 to 7. Default: 1. The API survives the loss of one of three. */
  withServers(servers: number): this {
    this.#shape = { ...this.#shape, servers };
    return this;
  }

  /** Sets the number of nodes, which run the pods. Default: 1. */
  withNodes(nodes: number): this {
    this.#shape = { ...this.#shape, nodes };
    return this;
  }

  /**
   * Gives each host an ext4 disk of its own, which takes only the space that is written. `kill` then loses what was not
   * synced, and `stall` works. The engine's kernel needs loop devices.
   */
  withDisks(gibibytes = 8): this {
    if (!Number.isInteger(gibibytes) || gibibytes < 1)
      throw new RangeError(`the size of a disk must be a whole number of GiB, at least 1, not ${gibibytes}`);
    this.#shape = { ...this.#shape, diskBytes: gibibytes * 2 ** 30 };
    return this;
  }

  /** Lets no packet leave the cluster, as TRIREME_OFFLINE=1 does. */
  withOffline(): this {
    this.#shape = { ...this.#shape, offline: true };
    return this;
  }

  /** Sets where the folder with the timeline and the logs is created. Default: a temporary folder, for one day. */
  withLogDirectory(path: string): this {
    this.#logDirectory = path;
    return this;
  }

  /** Resolves once all hosts are ready. The timeout of `withStartupTimeout` excludes the build of the image. */
  override async start(): Promise<StartedTriremeContainer> {
    if (this.reuse) throw new Error("a Trireme cluster ends with its test, so withReuse() is not supported");
    if (!this.#hasOwnImage) {
      this.createOpts.Image = await ensureImage();
      this.imageName = ImageName.fromString(this.createOpts.Image);
    }
    const shape = this.#shape;
    const timeline = new Timeline(this.#logDirectory);
    timeline.note(`starting ${shape.servers} servers and ${shape.nodes} nodes`);
    const container = await super.start();
    const session = new Session(container.getId(), timeline);
    await session.start(shape, this.startupTimeoutMs ?? STARTUP_MS);
    timeline.note("the cluster is ready");
    return new StartedTriremeContainer(container, session, shape);
  }
}
