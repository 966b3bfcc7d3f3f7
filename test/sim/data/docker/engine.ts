import type { Context } from "../machine/context.ts";
import { Inode, rowsIn } from "../machine/disk.ts";
import { currentProcess, notSimulated } from "../machine/globals.ts";
import { type Container, Machine, type Tool } from "../machine/machine.ts";
import type { Rows } from "../machine/rows.ts";
import { type Project, type Service, claimsOf, targetOf } from "../projects.ts";

/** A model of Docker with the containers of one project, on a machine outside of the cluster. */
export class Engine {
  readonly machine: Machine;
  /** The share of the commands that report a failure, before or after they have taken effect. */
  failureRate = 0;
  /** The claims whose volumes have passed the probe of a move, which then copies them in two passes. */
  readonly probed = new Set<string>();
  private readonly project: Project;
  private readonly entrypoint: (container: Container) => Promise<void>;
  /** By `NAMESPACE/CLAIM`. */
  private readonly volumes: ReadonlyMap<string, Inode>;
  /** The restart policies, by container. A container has the name of its service. */
  private readonly policies: Map<string, string>;

  constructor(context: Context, project: Project, entrypoint: (container: Container) => Promise<void>) {
    const claims = project.services.flatMap((service) => claimsOf(project, service));
    this.project = project;
    this.entrypoint = entrypoint;
    this.volumes = new Map(claims.map((claim) => [claim, new Inode("folder")]));
    this.policies = new Map(project.services.map(({ name }) => [name, "always"]));
    this.machine = new Machine(context, "docker");
    this.machine.powerOn();
    this.machine.tools.set("docker", this.run);
  }

  /** The names of the running containers. */
  get running(): string[] {
    return [...this.policies.keys()].filter((name) => this.machine.containerIn(name));
  }

  rowsOf(claim: string): Rows {
    return rowsIn(this.volumes.get(claim)!);
  }

  start(names = [...this.policies.keys()]): void {
    const { machine, project } = this;
    for (const service of project.services.filter(({ name }) => names.includes(name) && !machine.containerIn(name))) {
      const { name } = service;
      const pod = { metadata: { name, uid: name }, spec: { containers: [] } };
      const mounts = new Map(claimsOf(project, service).map((claim) => [claim, this.volumes.get(claim)!]));
      const container = { pod, process: machine.spawn(name), mounts, isReady: false };
      machine.containers.set(name, container);
      machine.note(`starts ${name}`);
      container.process.run(() => this.entrypoint(container));
    }
  }

  /** Stops the containers, also beyond a reboot. */
  stopForGood(): void {
    this.execute(["update", "--restart=no", ...this.running]);
    this.execute(["stop", ...this.running]);
  }

  /** Starts the stopped containers that a reboot would start. */
  reboot(): void {
    this.start([...this.policies].flatMap(([name, policy]) => (policy === "always" ? name : [])));
  }

  private readonly run: Tool = async (args) => {
    const { prng } = this.machine.context;
    await currentProcess().work(10, args[0] === "stop" ? 3000 : 300);
    if (prng.next() >= this.failureRate) {
      if (args[0] === "run") this.probed.add(/source=([^"]+)/.exec(args.join())![1]!.replace("_", "/"));
      return { stdout: this.execute(args) };
    }
    if (prng.int(0, 1) === 0) this.execute(args);
    return { code: 1, stderr: "the connection was lost" };
  };

  private execute([command, ...args]: readonly string[]): string {
    const { machine, project } = this;
    switch (command) {
      case "volume":
        return [...this.volumes.keys()].map((claim) => claim.replace("/", "_")).join("\n");
      case "ps":
        return args.includes("--all") ? [...this.policies.keys()].join("\n") : "";
      case "container":
        return JSON.stringify(project.services.map((service) => this.inspect(service)));
      case "version":
        return "an architecture without a busybox of tri";
      // Only the probe of a folder runs, since the model of a transfer reads no input.
      case "run":
        return "xfs\n1";
      case "update":
        for (const name of args.slice(1)) this.policies.set(name, args[0]!.replace("--restart=", ""));
        return "";
      case "start":
        this.start(args);
        return "";
      case "stop":
        for (const { process } of args.flatMap((name) => machine.containerIn(name) ?? [])) {
          process.isAlive = false;
          machine.note(`stops ${process.name}`);
        }
        return "";
      default:
        return notSimulated(command, args);
    }
  }

  private inspect(service: Service): object {
    const { name } = service;
    const project = this.project.name;
    const Labels = {
      "com.docker.compose.project": project,
      "com.docker.compose.project.working_dir": `/${project}`,
      "com.docker.compose.service": name,
    };
    return {
      Name: name,
      State: { Running: this.running.includes(name) },
      HostConfig: { RestartPolicy: { Name: this.policies.get(name) } },
      NetworkSettings: {},
      Config: { Hostname: name, Labels },
      Mounts: service.volumes.map((volume) => ({
        Type: "volume",
        Name: `${project}_${volume}`,
        Destination: targetOf(service, volume),
        RW: true,
      })),
    };
  }
}
