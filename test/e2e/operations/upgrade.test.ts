/**
 * Goal: `tri upgrade` upgrades a running cluster: no acknowledged write is lost, no request to a Service fails, no
 * container restarts. Method: 50 writes and 200 requests a second run through an upgrade to this build under a higher
 * version. It starts from the commit `TRIREME_UPGRADE_FROM`, or else the last release, or else this build.
 */
import {
  mkdtempSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CONFIGMAPS, type ConfigMap, NODES, type Node, PODS, type Pod, SECRETS, type Secret } from "@trireme/api";
import { isAgentRestarting } from "@trireme/contracts";
import { findProgram, systemPath } from "@trireme/machine";
import { afterAll, beforeAll, expect, it } from "vitest";
import { checkoutToUpgrade } from "../../last-release.ts";
import { NEXT_VERSION, copyAsNextVersion } from "../../next-build.ts";
import { CLUSTER, HELLO, ROOT } from "../cluster.ts";
import { type FollowingClient, followingClient } from "../following-client.ts";
import { fetchText } from "../http.ts";
import { type Load, startLoad, startSteadyWriter, sumOf } from "../load.ts";
import { type OldProject, adoptOldProject, applyOldProject } from "./old-project.ts";
import { eventually, must } from "../process.ts";
import { expectLeastPrivilege } from "../security/privileges.ts";

const NAME = `${CLUSTER.slice(0, 14)}-old`;
const WRITES_PER_SECOND = 50;
/** Six processes restart (three stores, three apiservers), and each restart may interrupt ten in-flight writes. */
const MAX_INTERRUPTED = 6 * 10;

let work = "";
/** The folder of the higher version. */
let next = "";
let project: OldProject;
/**
 * A kubeconfig that points directly at the first server, so that the client can discover the other servers. Their port
 * differs from the load balancer's.
 */
let kubeconfig = "";
let following: FollowingClient | undefined;
let load: Load | undefined;

interface Status {
  readonly servers: readonly {
    readonly pids: Readonly<Record<string, number | null>>;
    readonly endpoints: { readonly https: string };
  }[];
  readonly nodes: readonly { readonly address: string; readonly pids: Readonly<Record<string, number | null>> }[];
}

async function tri(from: string, timeoutMs: number, ...args: string[]): Promise<string> {
  // A release would find the pinned runtime of this checkout on PATH.
  const env = { PATH: systemPath(), ...(from === next && { TRIREME_NO_BUILD: "1" }) };
  return must(join(from, "tri"), [...args, "--cluster", NAME], { timeoutMs, env });
}

const status = async (): Promise<Status> => JSON.parse(await tri(ROOT, 60_000, "status", "-o", "json")) as Status;

const pidsOf = ({ servers, nodes }: Status): (number | null | undefined)[] => [
  ...servers.flatMap(({ pids }) => [pids["store"], pids["control"], pids["supervisor"]]),
  ...nodes.flatMap(({ pids }) => [pids["agent"], pids["dns"], pids["supervisor"]]),
];

async function containers(): Promise<string[]> {
  const { items } = await following!.client.resource<Pod>(PODS, "default").list({ labelSelector: "app=hello" });
  const statuses = items.flatMap((pod) => pod.status?.containerStatuses ?? []);
  return statuses.map(({ containerID, restartCount }) => `${containerID} ${restartCount}`).toSorted();
}

beforeAll(async () => {
  work = mkdtempSync(join(tmpdir(), "trireme-upgrade-"));
  next = join(work, "next");
  const checkout = checkoutToUpgrade(work);
  await tri(checkout, 600_000, "up", "--servers", "3", "--nodes", "2", "-f", HELLO);
  project = { cluster: NAME, folder: join(work, "applied") };
  await applyOldProject(project, checkout);
  kubeconfig = join(work, "server1.kubeconfig");
  const admin = readFileSync(`/var/lib/trireme/${NAME}/admin.kubeconfig`, "utf8");
  const { servers } = await status();
  writeFileSync(kubeconfig, admin.replace(/127\.0\.0\.1:\d+/, servers[0]!.endpoints.https));
  following = await followingClient(kubeconfig);
  copyAsNextVersion(next);
}, 700_000);

afterAll(async () => {
  if (work === "") return;
  following?.close();
  await load?.stop();
  await tri(ROOT, 120_000, "down", "--purge");
  rmSync(work, { recursive: true, force: true });
});

/** Matches errors from writes whose outcome is unknown because they were in flight when the store leader stopped. */
const UNKNOWN_OUTCOME = /may have taken effect|may or may not have taken effect/;

/** Runs `tri upgrade` under load. All requests must succeed, except for a few writes with an unknown outcome. */
async function upgradeUnderLoad(round: string): Promise<void> {
  const before = await containers();
  const old = await status();
  expect(before).toHaveLength(3);
  const url = `http://${old.nodes[0]!.address}:30080/`;
  await eventually("the node has the rules of the Service", () => fetchText(url));
  load = startLoad(url, { fresh: 100, kept: 100 });
  const writing = await startSteadyWriter(kubeconfig, WRITES_PER_SECOND, round);

  await tri(next, 600_000, "upgrade");

  const written = await writing.stop();
  const report = sumOf([await load.stop()]);
  load = undefined;
  expect(pidsOf(await status()).filter((pid) => !pid || pidsOf(old).includes(pid))).toEqual([]);
  const { items } = await following!.client.resource<ConfigMap>(CONFIGMAPS, "default").list();
  const stored = new Set(items.map((one) => one.metadata.name));
  console.log(`${written.acknowledged.length} writes, ${written.failed} failed; ${report.sent} requests`);
  expect(written.acknowledged.filter((name) => !stored.has(name))).toEqual([]);
  expect(written.acknowledged.length).toBeGreaterThan(100);
  expect([report.errors, report.failed]).toEqual([[], 0]);
  expect(report.sent).toBeGreaterThan(1000);
  expect(await containers()).toEqual(before);
  expect(written.errors.filter((message) => !UNKNOWN_OUTCOME.test(message))).toEqual([]);
  expect(written.failed).toBeLessThanOrEqual(MAX_INTERRUPTED);
  const nodes = await following!.client.resource<Node>(NODES).list();
  expect(nodes.items.filter(isAgentRestarting)).toEqual([]);
}

it("upgrades a cluster without a lost write, a failed request or a restarted container", async () => {
  const secrets = following!.client.resource<Secret>(SECRETS, "default");
  const data = { password: "c2VjcmV0" };
  await secrets.create({ metadata: { name: "kept", namespace: "default" }, data } as Secret);
  await upgradeUnderLoad("first");
  expect(await tri(ROOT, 60_000, "version")).toContain(`Server Version: v${NEXT_VERSION}`);
  expect((await secrets.get("kept")).data).toEqual(data);
  const { servers, nodes } = await status();
  const runtime = [servers[0]!.pids["nats"], nodes[0]!.pids["containerd"]].map((pid) =>
    realpathSync(readlinkSync(`/proc/${pid}/exe`)),
  );
  expect(runtime).toEqual(["nats-server", "containerd"].map((name) => realpathSync(findProgram(name)!)));
  const server = `/var/lib/trireme/${NAME}/hosts/server1`;
  expect(await expectLeastPrivilege((script) => must("sh", ["-c", script]), server)).toEqual([
    "control",
    "nats",
    "store",
  ]);
}, 600_000);

it(
  "keeps the data of a project through the upgrade, a restore and a rollback",
  () => adoptOldProject(project),
  600_000,
);

it("restarts nothing if all programs are up to date", async () => {
  const before = pidsOf(await status());
  await tri(next, 120_000, "upgrade");
  expect(pidsOf(await status())).toEqual(before);
});

it("upgrades to a newer build in the same way", async () => {
  const bundles = readdirSync(join(next, ".build")).filter((file) => file.endsWith(".mjs"));
  const now = new Date();
  for (const file of bundles) utimesSync(join(next, ".build", file), now, now);
  await upgradeUnderLoad("second");
}, 600_000);
