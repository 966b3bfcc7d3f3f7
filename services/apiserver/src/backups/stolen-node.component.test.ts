/**
 * Goal: the certificate of a stolen node reaches only the backups of its own volumes, and only while it has them.
 * Method: an apiserver with its gateway, and a backup directory with two volumes and the cluster's state.
 */
import { once } from "node:events";
import * as fs from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { OFF_SITE_PATH, type OffSiteAccess, RESTORE_SOURCE } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type SendOptions, sendTo, startServer } from "../../testing/server-fixture.ts";
import { runGateway } from "./gateway/server.ts";

const root = fs.mkdtempSync(join(tmpdir(), "trireme-stolen-"));
const SNAPSHOT = `snapshots/${"a".repeat(64)}`;
const REPOSITORIES = ["volumes/default/own", "volumes/default/other", "cluster"];
const SECRET = "/api/v1/namespaces/kube-system/secrets";
const socket = join(root, "job.sock");
const server = await startServer(undefined, undefined, undefined, { startGateway: () => connect(socket) });
const jobs = createServer((channel) => {
  const send = (value: unknown): void => void channel.write(`${JSON.stringify(value)}\n`);
  const lines = createInterface(channel)[Symbol.asyncIterator]();
  void runGateway({ address: "127.0.0.1", port: 0, dir: root, pkiDir: server.dir }, { lines, send }, silentLogger);
});

const send = (path: string, options?: SendOptions) => sendTo(server.dir, server.ports.rest, path, options);
const open = (claim: string, as = "node") => send(`${OFF_SITE_PATH}?claim=${claim}`, { as, method: "POST" });
const accessTo = async (claim: string) => (await open(claim)).json as unknown as OffSiteAccess;

async function statusOf({ port, token }: OffSiteAccess, method: string, path: string): Promise<number> {
  const headers = { authorization: `Basic ${btoa(token)}` };
  const body = method === "POST" ? Buffer.from("evil") : undefined;
  return (await send(`/repositories/${path}`, { as: "node", port, method, headers, body })).status;
}

async function patch(path: string, body: object): Promise<void> {
  const headers = { "content-type": "application/merge-patch+json" };
  expect((await send(path, { method: "PATCH", headers, body })).status).toBe(200);
}

beforeAll(async () => {
  await once(jobs.listen(socket), "listening");
  for (const file of REPOSITORIES.flatMap((path) => [`${path}/${SNAPSHOT}`, `${path}/index/${"b".repeat(64)}`])) {
    fs.mkdirSync(dirname(join(root, file)), { recursive: true });
    fs.writeFileSync(join(root, file), "good");
  }
  for (const [name, node] of Object.entries({ own: "node1", other: "node2" })) {
    const metadata = { name, labels: { "kubernetes.io/hostname": node } };
    const claimRef = { namespace: "default", name, uid: name };
    const spec = { capacity: { storage: "1Mi" }, accessModes: ["ReadWriteOnce"], claimRef, hostPath: { path: "/d" } };
    await send("/api/v1/persistentvolumes", { method: "POST", body: { metadata, spec } });
  }
  const body = { metadata: { name: "trireme-backup" }, stringData: { RESTIC_PASSWORD: "of the owner" } };
  await send(SECRET, { method: "POST", body });
  await patch("/api/v1/namespaces/kube-system/configmaps/trireme-settings", { data: { "backup.repository": root } });
});

afterAll(async () => {
  await server.stop();
  jobs.close();
  fs.rmSync(root, { recursive: true });
});

it("a node with a volume gets neither the credentials nor the access to other backups", async () => {
  expect((await send(`${SECRET}/trireme-backup`, { as: "node" })).status).toBe(403);
  for (const claim of ["default/other", "../cluster", "default/own/../other", ""])
    expect((await open(claim)).status, claim).toBe(403);
  expect((await open("default/own", "scheduler")).status).toBe(403);
});

it("its token reads, overwrites and deletes nothing of another volume or of the cluster's state", async () => {
  const access = await accessTo("default/own");
  expect(JSON.stringify(access) + atob(access.token.split(":")[0]!.replaceAll(/[-_]/g, "A"))).not.toContain("owner");
  expect(await statusOf(access, "GET", `${access.path}/${SNAPSHOT}`)).toBe(200);
  expect(await statusOf(access, "POST", `${access.path}/writer`)).toBe(200);
  for (const path of ["volumes/default/other", "cluster", `${access.path}/../other`, `${access.path}/../../../cluster`])
    for (const method of ["GET", "POST", "DELETE"])
      expect(await statusOf(access, method, `${path}/${SNAPSHOT}`), `${method} ${path}`).toBe(403);
  for (const method of ["POST", "DELETE"])
    expect(await statusOf(access, method, `${access.path}/${SNAPSHOT}`)).toBe(403);
  const claims = Buffer.from(JSON.stringify({ user: "pruner", claim: "default/own", root })).toString("base64url");
  const forged = { ...access, token: `${claims}:${access.token.split(":")[1]}` };
  expect(await statusOf(forged, "GET", `${access.path}/${SNAPSHOT}`)).toBe(403);
  for (const path of REPOSITORIES) expect(fs.readFileSync(join(root, path, SNAPSHOT), "utf8")).toBe("good");
});

it("a grant permits only reading, with another password, and a token ends with the node's volume", async () => {
  await patch("/api/v1/persistentvolumes/own", { metadata: { annotations: { [RESTORE_SOURCE]: "default/other" } } });
  const own = await accessTo("default/own");
  const granted = await accessTo("default/other");
  expect(granted.password).not.toBe(own.password);
  expect(await statusOf(granted, "GET", `${granted.path}/${SNAPSHOT}`)).toBe(200);
  expect(await statusOf(granted, "POST", `${granted.path}/writer`)).toBe(403);
  await patch("/api/v1/persistentvolumes/own", { metadata: { labels: { "kubernetes.io/hostname": "node2" } } });
  await expect.poll(() => statusOf(own, "GET", `${own.path}/${SNAPSHOT}`), { timeout: 10_000 }).toBe(403);
});
