/** What a user does while the faults occur. */
import { join } from "node:path";
import { cachedStatus, isReady, livePods, tri, triOk } from "../e2e/cluster.ts";
import type { Machines } from "../e2e/machines.ts";
import { expectThat } from "../e2e/process.ts";
import type { Observer } from "./observer.ts";
import { NODES, type Operation } from "./plan.ts";

/** The options that select the project. Its port is in the variable BLOG_PORT. */
export const BLOG = ["deploy/examples/blog/compose.yaml", "test/chaos/compose.override.yaml"].flatMap((file) => [
  "-f",
  file,
]);
const STANDBYS = ["-f", "test/chaos/standbys.override.yaml"];
const RELEASE = join(import.meta.dirname, "release");
/** A command has this long, including the faults and the recovery from them. */
const COMMAND_MS = 420_000;

/** An operation that is ready to run. */
export interface Prepared {
  /** Throws if a command fails. It can be repeated, as a user would after an error. */
  run(): Promise<void>;
  /** Throws unless the operation has had its effect. Called after convergence. */
  verify?(): Promise<void>;
  /** When the backup began that this operation restores. */
  readonly restoresFrom?: number;
}

interface Context {
  readonly seed: number;
  readonly observer: Observer;
  readonly machines: Machines;
}

const PREPARE: Readonly<Record<Operation, (context: Context) => Promise<Prepared> | Prepared>> = {
  async release({ seed, observer }) {
    const env = { RELEASE: `r${seed}` };
    const push = (): Promise<void> => command(["image", "push", RELEASE], env);
    // The faults of an even seed meet layers that were just unpacked, and those of an odd seed meet the transfer.
    const isPushed = seed % 2 === 0;
    if (isPushed) await push();
    return {
      async run() {
        if (!isPushed) await push();
        await command(["apply", ...BLOG, "--no-build"], env);
      },
      async verify() {
        // Enough requests to reach both replicas.
        for (let i = 0; i < 20; i++) {
          const served = (await observer.get("release.txt")).toString();
          expectThat(served === env.RELEASE, `the site serves the release "${served.slice(0, 20)}"`);
        }
      },
    };
  },
  backup: () => ({ run: () => command(["backup", "now", "blog"]) }),
  restore,
  async move({ seed }) {
    const service = serviceOf(seed);
    const source = await nodeOf(service);
    const target = NODES.find((node) => node !== source)!;
    return {
      run: () => command(["volume", "move", service, "--to", target, "-n", "blog"]),
      verify: async () => expectThat((await nodeOf(service)) === target, `${service} is not on ${target}`),
    };
  },
  drain,
  "enable standbys": () => ({ run: () => deploy(true), verify: () => expectStandbys(true) }),
  "restore with standbys": restore,
  "drain with standbys": drain,
  "disable standbys": () => ({ run: () => deploy(false), verify: () => expectStandbys(false) }),
  async join({ seed, machines }) {
    const name = `extra${seed}`;
    await machines.add(name);
    const { servers } = await cachedStatus();
    return {
      async run() {
        const token = (await triOk("token", "create", "--role", "node")).trim();
        const server = servers[seed % servers.length]!.endpoints.https;
        const joined = await machines.type({
          host: name,
          command: `./tri agent --name ${name} --join https://${server} --token ${token}`,
        });
        expectThat(joined.code === 0, `tri agent: ${joined.stdout}`);
      },
      async verify() {
        await command(["node", "remove", name]);
        await command(["host", "kill", name]);
      },
    };
  },
};

/** The operations that begin with standbys. All others begin without, whichever round came before. */
const WITH_STANDBYS: readonly Operation[] = ["restore with standbys", "drain with standbys", "disable standbys"];

export async function prepare(operation: Operation, context: Context): Promise<Prepared> {
  const needsStandbys = WITH_STANDBYS.includes(operation);
  const hasStandbys = (await databasePods()).length > 1;
  if (hasStandbys !== needsStandbys) await deploy(needsStandbys);
  return PREPARE[operation](context);
}

async function restore({ seed, observer }: Context): Promise<Prepared> {
  const restoresFrom = performance.now();
  await triOk("backup", "now", "blog");
  const title = `after the backup of seed ${seed}`;
  await observer.post(title, "A standby that keeps its old data would bring this back.");
  return {
    restoresFrom,
    run: () => command(["backup", "restore", "--yes", "-n", "blog"]),
    verify: async () => expectThat(!(await observer.storedArticles()).has(title), "the restore was undone"),
  };
}

function drain({ seed }: Context): Prepared {
  const node = NODES[seed % NODES.length]!;
  return {
    async run() {
      await command(["drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--yes"]);
      await command(["uncordon", node]);
    },
  };
}

function deploy(hasStandbys: boolean): Promise<void> {
  return command(["apply", ...BLOG, ...(hasStandbys ? STANDBYS : []), "--no-build"]);
}

const databasePods = (): Promise<unknown[]> => livePods("app.kubernetes.io/name=postgres", "blog");

async function expectStandbys(hasStandbys: boolean): Promise<void> {
  const ready = (await databasePods()).filter(isReady).length;
  expectThat(ready === (hasStandbys ? 3 : 1), `the database has ${ready} ready pods`);
}

/** Alternates between the services that have a volume. */
function serviceOf(seed: number): string {
  return seed % 2 === 0 ? "postgres" : "backend";
}

async function nodeOf(service: string): Promise<string> {
  return (await livePods(`app.kubernetes.io/name=${service}`, "blog"))[0].spec.nodeName;
}

async function command(args: readonly string[], env: Record<string, string> = {}): Promise<void> {
  const { code, stdout, stderr } = await tri(args, { env, timeoutMs: COMMAND_MS });
  expectThat(code === 0, `tri ${args.slice(0, 2).join(" ")} exited with ${code}: ${`${stdout}${stderr}`.slice(-1500)}`);
}
