/**
 * Goal: a failover and a rollback need no registry, and old images give way before a disk fills. Method: a cluster of its
 * own with small disks, to which a node is added after Debian's docker-registry has been deleted.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pollUntil } from "@trireme/base";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { helloImages } from "../../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../../deploy/images/image.ts";
import { PrivateRegistry } from "../../integration/registry.ts";
import { type Any, type NodeStatus, isReady, ownCluster } from "../cluster.ts";
import { must } from "../process.ts";

const tri = ownCluster("pull");
const dir = mkdtempSync("/tmp/trireme-held-");
const SLOW = { timeout: 600_000 };
const MIB = 2 ** 20;

let registry: PrivateRegistry | undefined;

const nodes = async (): Promise<NodeStatus[]> => JSON.parse(await tri("status -o json")).nodes;
const ctr = (node: NodeStatus, ...args: string[]) => must("ctr", ["-a", node.criSocket, "-n", "k8s.io", ...args]);
const until = (message: string, check: () => Promise<boolean>) =>
  pollUntil(check, { message, intervalMs: 1000, timeoutMs: 180_000 });

async function archiveOf(name: string, version: string, bytes = 0): Promise<string> {
  const [hello] = await helloImages();
  const own = await layerOf([
    { type: "file", path: "version", content: Buffer.from(version) },
    { type: "file", path: "filler", content: randomBytes(bytes) },
  ]);
  const image = { name, layers: [...hello!.layers, own], config: { ...hello!.config, user: "0:0" } };
  writeFileSync(join(dir, "image.tar"), await packImages([image], process.arch));
  return join(dir, "image.tar");
}

function apply(project: string, image: string): Promise<string> {
  const web = { image, restart: "always", stop_grace_period: "0s", deploy: { update_config: { monitor: "1s" } } };
  writeFileSync(join(dir, "compose.yaml"), JSON.stringify({ services: { web } }));
  return tri(`apply -p ${project} -f ${dir}/compose.yaml`);
}

async function readyPod(project: string): Promise<Any> {
  const { items } = JSON.parse(await tri(`get pods -n ${project} -o json`));
  return items.find((pod: Any) => isReady(pod) && !pod.metadata.deletionTimestamp);
}

/** `ownCluster` appends options, which `exec` would pass to the command. */
async function versionOf(project: string): Promise<string> {
  const { metadata } = await readyPod(project);
  const path = (await tri("cluster kubeconfig")).trim();
  return must("./tri", ["exec", "--kubeconfig", path, "-n", project, metadata.name, "--", "cat", "/version"]);
}

beforeAll(() => tri("local up --servers 1 --nodes 2 --disk-size 1Gi"), SLOW.timeout);

afterAll(async () => {
  await registry?.stop();
  await tri("down --purge");
  rmSync(dir, { recursive: true });
}, SLOW.timeout);

it("removes older images before a disk fills, and refuses a push that does not fit", SLOW, async () => {
  const folders = (await nodes()).map(({ criSocket }) => dirname(criSocket));
  const freeBytes = (folder: string): number => statfsSync(folder).bavail * statfsSync(folder).bsize;
  // Each version takes 40 MiB on a node, and 80 MiB where it has run. The last 100 MiB are reserved.
  const fillers = folders.map((folder) => join(folder, "../other-data"));
  for (const [i, folder] of folders.entries())
    await must("fallocate", ["-l", String(freeBytes(folder) - 380 * MIB), fillers[i]!]);
  for (let version = 1; version <= 7; version++) {
    await tri(`image push -n built ${await archiveOf("app:1", String(version), 40 * MIB)}`);
    await apply("built", "app:1");
  }
  const huge = await archiveOf("app:1", "huge", 150 * MIB);
  await expect(tri(`image push -n built ${huge}`)).rejects.toThrow("does not fit on the disk");
  expect(Math.min(...folders.map(freeBytes))).toBeGreaterThan(90 * MIB);
  const { name } = (await nodes())[0]!;
  expect(await tri(`top nodes ${name} --disk`)).toMatch(/\d\.\d MB +images and files of containers[^]* free/);
  const { uid } = (await readyPod("built")).metadata;
  await expect(tri("rollback built --to-revision 1")).rejects.toThrow("the image app:1 of web is not available");
  expect((await readyPod("built")).metadata.uid).toBe(uid);
  await tri("rollback built");
  expect(await versionOf("built")).toBe("6");
  for (const filler of fillers) rmSync(filler);
});

it("reports a node that has no room for a copy, until it has one", SLOW, async () => {
  const { name, criSocket } = (await nodes()).at(-1)!;
  const filler = join(dirname(criSocket), "../other-data");
  const { bavail, bsize } = statfsSync(dirname(criSocket));
  await must("fallocate", ["-l", String(bavail * bsize - 120 * MIB), filler]);
  await tri(`image push -n built ${await archiveOf("large:1", "large", 200 * MIB)}`);
  const isMissing = async (): Promise<boolean> => (await tri(`get node ${name} -o json`)).includes('"ImagesMissing"');
  await until("the node reports the image", isMissing);
  rmSync(filler);
  await until("the node has copied the image", async () => !(await isMissing()));
  await tri("image rm -n built large:1");
});

it("stops the writer of a volume only once its node has unpacked the new image", SLOW, async () => {
  const [first, home] = (await nodes()) as [NodeStatus, NodeStatus];
  const release = (image: string, task = "true"): Promise<string> => {
    const depends_on = { task: { condition: "service_completed_successfully" } };
    const web = { image, restart: "always", stop_grace_period: "0s", volumes: ["data:/data"], depends_on };
    const services = { web, task: { image: BUSYBOX_IMAGE, command: [task] } };
    writeFileSync(join(dir, "compose.yaml"), JSON.stringify({ services, volumes: { data: {} } }));
    return tri(`apply -p writer -f ${dir}/compose.yaml`);
  };
  await tri(`image push -n writer ${await archiveOf("writer:1", "1")}`);
  await tri(`cordon ${first.name}`);
  await release("writer:1").finally(() => tri(`uncordon ${first.name}`));
  const { uid } = (await readyPod("writer")).metadata;

  const filler = join(dirname(home.criSocket), "../other-data");
  const { bavail, bsize } = statfsSync(dirname(home.criSocket));
  await must("fallocate", ["-l", String(bavail * bsize - 120 * MIB), filler]);
  await tri(`image push -n writer ${await archiveOf("writer:2", "2", 130 * MIB)}`);
  await expect(release("writer:2")).rejects.toThrow(`on the node ${home.name}`);
  rmSync(filler);

  // The task fails, so no container uses the image.
  await expect(release("writer:2", "false")).rejects.toThrow("task");
  expect(await ctr(home, "images", "check")).toMatch(/writer:2-sha256.* true\s*$/m);
  expect((await readyPod("writer")).metadata.uid).toBe(uid);
  await tri(`down -p writer -f ${dir}/compose.yaml`);
});

it("starts the only pod of a dead node on a node that has never reached the registry", SLOW, async () => {
  const old = await nodes();
  const first = old[0]!;
  registry = await PrivateRegistry.start(first.address, 5444, first.netns);
  const { address, ca, credentials } = registry;
  const image = (version: number): string => `${address}/team/app:${version}`;
  for (const version of ["1", "2"]) {
    await ctr(first, "images", "import", await archiveOf("trireme.local/upload:1", version));
    await registry.push((...args) => ctr(first, ...args), "trireme.local/upload:1", `team/app:${version}`);
    await ctr(first, "images", "rm", "trireme.local/upload:1");
  }
  await expect(apply("shop", image(1))).rejects.toThrow("to the setting images.registries");
  const path = (await tri("cluster kubeconfig")).trim();
  await must("./tri", ["cluster", "set", "--kubeconfig", path, `images.registries=${address}\n${ca}`]);
  await tri(`login ${address} -p shop -u ${credentials.username} --password-stdin`, credentials.password);
  await apply("shop", image(1));
  await apply("shop", image(2));
  await registry.stop();

  await tri("local up --nodes 3");
  const added = (await nodes()).find(({ name }) => old.every((one) => one.name !== name))!;
  const pulledOn = async () => (await ctr(added, "images", "ls", "-q")).match(/^shop\..*:pulled-/gm)?.length;
  await until("the new node did not copy both versions", async () => (await pulledOn()) === 2);
  const { spec } = await readyPod("shop");
  await expect(apply("other", spec.containers[0].image)).rejects.toThrow("image-not-found");

  await tri(`cordon ${old.map(({ name }) => name).join(" ")}`);
  await tri(`host kill ${spec.nodeName}`);
  await until("the pod did not move", async () => (await readyPod("shop"))?.spec.nodeName === added.name);
  expect(await versionOf("shop")).toBe("2");
  await tri("rollback shop");
  expect(await versionOf("shop")).toBe("1");
});
