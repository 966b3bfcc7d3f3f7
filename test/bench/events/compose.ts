/** The blog under Docker Compose, on one machine. */
import { chownSync, existsSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { builderOf } from "@trireme/cli";
import { composePath, linkToMachine, startPrivateEngine } from "../../containers/engine.ts";
import { ROOT } from "../../e2e/cluster.ts";
import { expectThat, must, within } from "../../e2e/process.ts";
import { type Event, type Measure, OUTAGE_MS } from "./table.ts";

export const BLOG = join(ROOT, "deploy/examples/blog");
export const COMPOSE_FILES = ["-f", join(BLOG, "compose.yaml"), "-f", join(import.meta.dirname, "compose.yaml")];
export const COMPOSE_PORT = 18_090;
/** The users that write the volumes. Docker gives a new volume to root. */
const OWNERS = { uploads: 10_001, data: 10_002 };
const ENGINE = "/var/tmp/trireme-bench2";
const timeoutMs = 600_000;

/** Returns the path of an archive with the blog's images. */
export async function buildImages(): Promise<string> {
  const [builder, ...args] = builderOf(BLOG);
  await must(builder!, args, { timeoutMs });
  return join(args.at(-1)!, "images.tar");
}

/** Starts the blog on an engine. Returns its `docker compose`, and the folder of its uploads. */
export async function startBlog(env: Readonly<Record<string, string>>) {
  const program = await composePath();
  const compose = (command: string, variables = {}): Promise<string> =>
    must(program, [...COMPOSE_FILES, ...command.split(" ")], { env: { ...env, ...variables }, timeoutMs });
  await must("docker", ["load", "--input", await buildImages()], { env, timeoutMs });
  await compose("create");
  const folderOf = async (volume: string): Promise<string> =>
    (await must("docker", ["volume", "inspect", "--format={{.Mountpoint}}", `blog_${volume}`], { env })).trim();
  for (const [volume, user] of Object.entries(OWNERS)) chownSync(await folderOf(volume), user, user);
  await compose("up --detach --wait").catch(async (thrown: unknown) => {
    console.error(await compose("logs --tail=20"));
    throw thrown;
  });
  return { compose, uploads: await folderOf("uploads") };
}

export async function runCompose(events: readonly Event[], measure: Measure): Promise<void> {
  if (!events.some((event) => ["release", "restart", "reboot", "power"].includes(event))) return;
  const { address, setup } = linkToMachine(ENGINE, 2);
  const engine = await startPrivateEngine(ENGINE, { iptables: true, "ip-forward": true }, setup.join("; "));
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => engine.stop());
  const { compose } = await startBlog({ DOCKER_HOST: engine.url });
  const during = async (event: Event, cause: () => Promise<unknown>): Promise<void> => {
    if (events.includes(event)) await measure(event, `http://${address}:${COMPOSE_PORT}`, cause);
  };
  // nginx resolves the backend only when it loads its configuration, and Docker may have changed the address.
  const reload = () => compose("exec -T frontend kill -HUP 1");

  await during("release", () => compose("up --detach --wait", { BACKEND_VERSION: "2" }).then(reload));
  await during("restart", () => compose("restart postgres"));
  await during("reboot", async () => {
    // As at a shutdown, dockerd stops its containers and exits.
    process.kill(engine.pid, "SIGTERM");
    await within(timeoutMs, "dockerd exits", () => expectThat(!existsSync(`/proc/${engine.pid}`), "it runs"));
    await engine.powerOff();
    await engine.powerOn();
  });
  await during("power", async () => {
    await engine.powerOff();
    await sleep(OUTAGE_MS);
    await engine.powerOn();
  });
}
