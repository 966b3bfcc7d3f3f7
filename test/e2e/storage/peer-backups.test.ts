/**
 * Goal: without a bucket, a volume has a copy on another node that only its own node and project can read. Method: one
 * compose service, and requests with the certificates of the nodes.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { internalIpv4 } from "@trireme/api";
import { REPOSITORIES_PATH, REPOSITORY_PASSWORD_PATH, RESTORED_FROM } from "@trireme/contracts";
import { afterAll, beforeAll, expect, it } from "vitest";
import {
  CLUSTER,
  ROOT,
  cachedStatus,
  ensureCluster,
  getJson,
  kubectl,
  leaveNamespace,
  tri,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { untilLeftoverClaimsAreGone } from "../leftovers.ts";
import { must } from "../process.ts";

const NS = "peer-backups";
const HOSTS = `/var/lib/trireme/${CLUSTER}/hosts`;
const home = mkdtempSync(join(tmpdir(), "trireme-peers-"));
const COMPOSE = `
name: ${NS}
services:
  app: { image: "trireme.local/hello:1", stop_grace_period: 0s, volumes: ["files:/data"] }
volumes: { files: {} }
`;

const sh = (script: string): Promise<string> => kubectl("exec", "-n", NS, "app-0", "--", "sh", "-ec", script);
const volume = (verb: string, ...args: string[]) => tri(["volume", verb, "files", "-n", NS, ...args]);
const snapshotsOn = (node: string): string => `${HOSTS}/${node}/repositories/${path}/snapshots`;
let path = "";
let owner = "";
let holder = "";

beforeAll(async () => {
  await ensureCluster();
  await untilLeftoverClaimsAreGone();
  writeFileSync(join(home, "compose.yaml"), COMPOSE);
  await triOk("apply", "-f", home);
  await sh("echo saved >/data/rows");
  path = `${NS}/files/${(await getJson("namespace", NS)).metadata.uid}`;
  owner = (await getJson("pod", "app-0", "-n", NS)).spec.nodeName;
});

afterAll(async () => {
  await triOk("backup", "disable");
  await kubectl("patch", "cm", "trireme-settings", "-n", "kube-system", "-p", '{"data":{"backup.schedule":null}}');
  await tryKubectl(["delete", "secret", "trireme-backup", "-n", "kube-system"]);
  await tryKubectl(["delete", "clusterrole,clusterrolebinding", NS]);
  await leaveNamespace(NS);
  rmSync(home, { recursive: true });
});

it("enable without an argument copies the volume once, to one other node", async () => {
  expect(await triOk("backup", "enable", "--schedule", "none")).toMatch(/go to another node[^]*off site/);
  const holders = readdirSync(HOSTS).filter((node) => existsSync(snapshotsOn(node)));
  expect(holders).toEqual([expect.not.stringMatching(owner)]);
  holder = holders[0]!;
  expect(readdirSync(snapshotsOn(holder))).toHaveLength(1);
});

it("only the volume's node gets the password and the files", async () => {
  const agent = `https://${internalIpv4(await getJson("node", holder))}:10250`;
  const server = `https://${(await cachedStatus()).servers[0]!.address}:6443`;
  const status = (node: string, url: string): Promise<string> => {
    const identity = ["--cert", `${HOSTS}/${node}/pki/node.crt`, "--key", `${HOSTS}/${node}/pki/node.key`];
    const curl = ["curl", "-sk", "--noproxy", "*", "-o/dev/null", "-w%{http_code}", ...identity, url];
    return must(join(ROOT, "tri"), ["host", "exec", "--cluster", CLUSTER, node, "--", ...curl]);
  };
  for (const url of [
    `${server}${REPOSITORY_PASSWORD_PATH}?path=${path}`,
    `${agent}${REPOSITORIES_PATH}${path}/config`,
  ]) {
    expect([await status(owner, url), await status(holder, url)], url).toEqual(["200", "403"]);
  }
  expect(await status(owner, `${server}/api/v1/namespaces/kube-system/secrets/trireme-backup-key`)).toBe("403");
  const proxied = await tryKubectl(["get", "--raw", `/api/v1/nodes/${holder}/proxy${REPOSITORIES_PATH}`]);
  expect(proxied.stderr).toContain("backups are not served");
});

it("a second destination that fails is reported, and does not stop the first", async () => {
  const folder = join(home, "backups");
  mkdirSync(folder);
  expect(await triOk("backup", "enable", folder)).toContain(`go to another node and to ${folder}`);
  await must("mv", [folder, `${folder}.away`]);
  expect(await volume("backup")).toMatchObject({ code: 1, stderr: expect.stringContaining("mount it there") });
  expect(readdirSync(snapshotsOn(holder))).toHaveLength(3);
  expect(await triOk("backup", "status")).toContain(`${NS}/files has only one of two copies`);
  await must("mv", ["-T", `${folder}.away`, folder]);
});

it("the volume is restored on the node that holds its copy", async () => {
  await sh("echo later >/data/rows");
  expect(await volume("restore", "--node", holder, "--yes")).toMatchObject({ code: 0 });
  expect(await sh("cat /data/rows")).toBe("saved\n");
});

it("the next project of the name restores nothing until an administrator grants it", async () => {
  await kubectl("delete", "namespace", NS);
  await triOk("apply", "-f", home);
  await kubectl("create", "clusterrole", NS, "--verb=get,patch", "--resource=namespaces");
  await kubectl("create", "clusterrolebinding", NS, `--clusterrole=${NS}`, "--user=tenant");
  const forged = await tryKubectl(["annotate", "ns", NS, `${RESTORED_FROM}=${path.split("/")[2]}`, "--as=tenant"]);
  expect(forged.stderr).toContain("requires permission to patch PersistentVolumes");
  const { code, stderr } = await volume("restore", "--yes");
  expect([code, stderr]).toEqual([1, expect.stringContaining("kubectl annotate")]);
  await kubectl(.../annotate pv \S+ \S+/.exec(stderr)![0].split(" "));
  expect(await volume("restore", "--yes")).toMatchObject({ code: 0 });
  expect(await sh("cat /data/rows")).toBe("saved\n");
});
