/**
 * Goal: the elections, the Service `kubernetes` and the history survive the loss of any one server, and a stolen disk
 * reveals no Secret. Method: kill each server in turn, and write while it is down. One outage ends with a compaction of
 * the store, so that the server must copy the history from a peer.
 */
import { randomBytes } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { CHANGE_PATH, HISTORY_PATH } from "@trireme/history";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Any, apiRequest } from "../api-request.ts";
import {
  CLUSTER,
  type ServerStatus,
  adminCredentials,
  ensureCluster,
  etcdctl,
  freshNamespace,
  getJson,
  leaveNamespace,
  livePods,
  settledStatus,
  status as clusterStatus,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { eventually, expectThat } from "../process.ts";

const NAMESPACE = `history98-${randomBytes(4).toString("hex")}`;
const ELECTIONS = ["scheduler", "controllers", "relay"];
const PASSWORD = randomBytes(12).toString("hex");
const ENCODED = Buffer.from(PASSWORD).toString("base64");

let servers: readonly ServerStatus[];
/** Names of the created Secrets, newest first. */
const written: string[] = [];

async function send(server: ServerStatus, method: string, path: string, body?: object): Promise<Any> {
  const { ca, cert, key } = await adminCredentials();
  return apiRequest(server.endpoints.https, { ca, cert, key }, { method, path, body });
}

async function write(server: ServerStatus, name: string): Promise<void> {
  await eventually(`${server.name} creates ${name}`, async () => {
    const secret = { metadata: { name }, data: { password: ENCODED } };
    const { status } = await send(server, "POST", `/api/v1/namespaces/${NAMESPACE}/secrets`, secret);
    expectThat(status === 201 || status === 409, `status ${status}`);
  });
  written.unshift(name);
}

/** Waits until each server has all writes, and checks that their entries are equal. Returns them. */
async function expectComplete(running: readonly ServerStatus[]): Promise<Any[]> {
  const path = `${HISTORY_PATH}?namespace=${NAMESPACE}&resource=secrets`;
  const all = [];
  for (const server of running) {
    all.push(
      await eventually(`${server.name} has all writes`, async () => {
        const { entries } = (await send(server, "GET", path)).body;
        expect(entries.map(({ object, user }: Any) => [object.name, user])).toEqual(
          written.map((name) => [name, "admin"]),
        );
        return entries;
      }),
    );
  }
  for (const entries of all) expect(entries).toEqual(all[0]);
  return all[0];
}

async function runDeployment(name: string): Promise<void> {
  await eventually("the API accepts a write", async () => {
    const { code, stderr } = await tryKubectl([
      "create",
      "deployment",
      name,
      "--image=trireme.local/hello:1",
      "-n",
      NAMESPACE,
    ]);
    // An attempt that failed during the store's election may have taken effect.
    expectThat(code === 0 || stderr.includes("already exists"), stderr);
  });
  await eventually("a new Deployment runs", async () => {
    const pods = await livePods(`app=${name}`, NAMESPACE);
    expectThat(pods.length === 1 && pods[0].status?.phase === "Running", "not Running");
  });
}

/** Returns the servers that the Service `kubernetes` lists as not ready. */
async function unreadyServers(): Promise<string[]> {
  const { endpoints } = await getJson("endpointslice", "kubernetes");
  return endpoints.flatMap((one: Any) => (one.conditions.ready ? [] : one.hostname));
}

beforeAll(async () => {
  ({ servers } = await ensureCluster());
  await freshNamespace(NAMESPACE);
});

afterAll(() => leaveNamespace(NAMESPACE));

describe("the control plane", () => {
  it.for([0, 1, 2])("survives the kill of server %i", async (index) => {
    const killed = servers[index]!;
    const others = servers.filter((server) => server !== killed);
    await write(killed, `before-${index}`);
    await triOk("host", "kill", killed.name);
    try {
      await write(others[0]!, `during-${index}`);
      const [newest] = await expectComplete(others);
      await expect.poll(unreadyServers).toEqual([killed.name]);
      await runDeployment(`without-${killed.name}`);
      await eventually("other servers lead all elections", async () => {
        const { elections } = await clusterStatus();
        for (const election of ELECTIONS) expect(elections[election] ?? killed.name, election).not.toBe(killed.name);
      });
      if (index === 1) {
        const endpoints = others.map((server) => server.endpoints.etcd);
        const done = await etcdctl(["compact", String(newest.revision)], { endpoints });
        expect(done.code, done.stderr).toBe(0);
      }
    } finally {
      await triOk("host", "start", killed.name);
    }
    await settledStatus();
    await expect.poll(unreadyServers, { timeout: 120_000 }).toEqual([]);
    await expectComplete(servers);
  });

  it("reads its history after a rotation of the key, and stores no Secret in the clear", async () => {
    await triOk("secrets", "rotate-key");
    const oldest = (await expectComplete(servers)).at(-1);
    for (const server of servers) {
      const { body } = await send(server, "GET", `${CHANGE_PATH}?id=${oldest.id}`);
      expect(body.after.data.password).toBe(ENCODED);
      const dir = `/var/lib/trireme/${CLUSTER}/hosts/${server.name}/history`;
      const files = readdirSync(dir).filter((name) => name.endsWith(NAMESPACE));
      expect(files).not.toEqual([]);
      for (const name of files)
        expect(readFileSync(`${dir}/${name}`, "latin1")).not.toMatch(new RegExp(`${PASSWORD}|${ENCODED}`));
    }
  });
});
