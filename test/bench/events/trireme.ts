/** The blog on three machines that are each server and node, with a virtual IP, standbys and `max_loss`. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { freshCopyOf } from "@trireme/contracts";
import { startDocker } from "../../containers/docker.ts";
import { cachedStatus, getJson, isReady, livePods, tri } from "../../e2e/cluster.ts";
import { expectThat, must, within } from "../../e2e/process.ts";
import { MACHINES, holderOf } from "../failover/machines.ts";
import { BLOG, COMPOSE_FILES, COMPOSE_PORT, buildImages, startBlog } from "./compose.ts";
import { type Event, type Measure, OUTAGE_MS } from "./table.ts";

const FILES = [
  join(BLOG, "compose.yaml"),
  join(BLOG, "compose.three-machines.yaml"),
  join(import.meta.dirname, "trireme.yaml"),
].flatMap((file) => ["-f", file]);
const MOVED_UPLOADS = { count: 2000, bytes: 1_000_000 };

/** Polls slowly, since each probe starts processes. */
const until = <T>(what: string, probe: () => Promise<T>): Promise<T> =>
  within(300_000, what, () => sleep(1000).then(probe));

/** Runs `tri` with time for a busy machine, and throws if it fails. */
async function command(args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<string> {
  console.error(`${new Date().toISOString()} tri ${args.join(" ")}`);
  const { code, stdout, stderr } = await tri(args, { env, timeoutMs: 900_000 });
  expectThat(code === 0, `tri ${args.join(" ")}: exit ${code}\n${stdout}\n${stderr}`);
  return stdout;
}

const triOk = (...args: string[]): Promise<string> => command(args);
const apply = (args: readonly string[], env = {}): Promise<string> => command(["apply", "--no-build", ...args], env);

const machinesOf = async (selector: string): Promise<string[]> =>
  (await livePods(selector, "blog")).filter(isReady).map(({ spec }) => spec.nodeName);
export const uploadsMachine = async (): Promise<string> => (await machinesOf("app.kubernetes.io/name=backend"))[0]!;

/** Waits until all machines and pods are ready, and the uploads have a fresh copy. */
export function untilProtected(): Promise<void> {
  return until("the blog is protected", async () => {
    for (const node of (await getJson("nodes")).items) expectThat(isReady(node), `${node.metadata.name} is not ready`);
    for (const { metadata, spec, status } of (await getJson("deployments,statefulsets", "-n", "blog")).items)
      expectThat(status.readyReplicas === spec.replicas, `${metadata.name} is not ready`);
    const volume = await getJson("pv", (await getJson("pvc", "uploads", "-n", "blog")).spec.volumeName);
    expectThat(freshCopyOf(volume) !== undefined, "the uploads have no fresh copy");
  });
}

async function moveUploads(machine: string): Promise<void> {
  if ((await uploadsMachine()) === machine) return;
  // Unlike a hand-over, the move of a user passes through a backup repository.
  await triOk("backup", "enable", "--schedule=none");
  await triOk("volume", "move", "uploads", "--to", machine, "-p", "blog");
  await untilProtected();
}

/** Gives the uploads to the machine of the primary, and returns it. */
async function worstMachine(): Promise<string> {
  const [primary] = await machinesOf("trireme.dev/role=primary");
  await moveUploads(primary!);
  return primary!;
}

/** Moves the blog from Compose, and then deletes it. */
async function measureMove(measure: Measure): Promise<void> {
  await using docker = await startDocker();
  const { uploads } = await startBlog(docker.env);
  for (let i = 0; i < MOVED_UPLOADS.count; i++)
    writeFileSync(join(uploads, `old-${i}`), randomBytes(MOVED_UPLOADS.bytes));
  await must("sync", ["-f", uploads], { timeoutMs: 300_000 });
  await measure("move", `http://127.0.0.1:${COMPOSE_PORT}`, async () => {
    console.error(await apply([...COMPOSE_FILES, "--yes"], docker.env));
  });
  await triOk("down", ...COMPOSE_FILES, "--volumes");
}

async function measureEvents(events: readonly Event[], measure: Measure): Promise<void> {
  const address = (await cachedStatus()).servers[0]!.address.replace(/\d+$/, "100");
  await triOk("cluster", "set", `network.virtual-ip=${address}`);
  await apply(FILES);
  await untilProtected();
  /** Causes an event that was not selected without a visitor. */
  const during = (event: Event, cause: () => Promise<unknown>): Promise<unknown> =>
    events.includes(event) ? measure(event, `http://${address}:8090`, cause) : cause();

  if (events.includes("release"))
    await during("release", () => apply(FILES, { BACKEND_VERSION: "2" }).then(untilProtected));
  if (events.includes("restart"))
    await during("restart", () => triOk("restart", "postgres", "-p", "blog").then(untilProtected));
  if (events.includes("drain")) {
    const machine = await worstMachine();
    await during("drain", async () => {
      await triOk("node", "drain", machine);
      await triOk("node", "uncordon", machine);
      await untilProtected();
    });
  }
  if (events.includes("reboot")) {
    const machine = await worstMachine();
    await during("reboot", async () => {
      await triOk("local", "shutdown", machine);
      await triOk("local", "start", machine);
      await untilProtected();
    });
  }
  if (events.includes("link")) {
    // Only a packet to the address shows its holder.
    await until("the address responds", () => fetch(`http://${address}:8090/livez`, { method: "HEAD" }));
    const holder = (await holderOf(address))!;
    if ((await uploadsMachine()) === holder) await moveUploads(MACHINES.find((one) => one !== holder)!);
    const other = await uploadsMachine();
    await during("link", async () => {
      await Promise.all([
        triOk("local", "cut", holder, "--from", other),
        triOk("local", "cut", other, "--from", holder),
      ]);
      await sleep(OUTAGE_MS);
      await triOk("local", "heal", holder, other);
      await untilProtected();
    });
  }
  if (events.includes("power") || events.includes("return")) {
    const machine = await worstMachine();
    await during("power", () => triOk("local", "kill", machine).then(() => sleep(OUTAGE_MS)));
    if (!events.includes("return")) return;
    await during("return", async () => {
      await triOk("local", "start", machine);
      await until("each machine has a frontend", async () => {
        const machines = await machinesOf("app.kubernetes.io/name=frontend");
        expectThat(machines.toSorted().join() === MACHINES.join(), `they are on ${machines.join(", ")}`);
      });
      await untilProtected();
    });
  }
}

export async function runTrireme(events: readonly Event[], measure: Measure): Promise<void> {
  const images = await buildImages();
  await triOk("down", "--purge");
  try {
    await triOk("up", "--small", "--servers=3");
    await triOk("image", "load", images);
    if (events.includes("move")) await measureMove(measure);
    if (events.some((event) => event !== "move")) await measureEvents(events, measure);
  } catch (thrown) {
    for (const args of [["status"], ["events", "-n", "blog"]])
      console.error((await tri(args)).stdout.split("\n").slice(-40).join("\n"));
    throw thrown;
  } finally {
    await triOk("down", "--purge");
  }
}
