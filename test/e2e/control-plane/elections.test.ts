/**
 * Goal: singletons are elected and fenced. Method: kill the server that leads each election and create new work; send a
 * write with a stale fencing token.
 */
import { beforeAll, afterAll, describe, expect, it } from "vitest";
import {
  CLUSTER,
  cachedStatus,
  ensureCluster,
  freshNamespace,
  getJson,
  leaveNamespace,
  livePods,
  settledStatus,
  status,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { apiRequest, serverIdentity } from "../api-request.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "elections";

async function runDeployment(name: string): Promise<void> {
  await eventually("the API accepts a write", async () => {
    const { code, stderr } = await tryKubectl([
      "create",
      "deployment",
      name,
      "--image=trireme.local/hello:1",
      "-n",
      NS,
    ]);
    // An attempt that failed during the store's election may have taken effect.
    expectThat(code === 0 || stderr.includes("already exists"), stderr);
  });
  await eventually("a new Deployment runs", async () => {
    const pods = await livePods(`app=${name}`, NS);
    expectThat(pods.length === 1 && pods[0].status?.phase === "Running", "not Running");
  });
}

describe("elections", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("fail over when the server of their leader is killed", async () => {
    let pending = ["scheduler", "controllers", "relay"];
    while (pending.length > 0) {
      const { elections } = await settledStatus();
      const holder = elections[pending[0]!]!;
      expect(holder).toMatch(/^server\d$/);
      // One kill covers all elections that the server leads.
      const held = pending.filter((election) => elections[election] === holder);
      pending = pending.filter((election) => !held.includes(election));
      await triOk("host", "kill", holder);
      try {
        await runDeployment(`after-${held[0]}`);
        await eventually(`other servers lead ${held.join(", ")}`, async () => {
          const now = (await status()).elections;
          for (const election of held) expect(now[election] ?? holder, election).not.toBe(holder);
        });
      } finally {
        await triOk("host", "start", holder);
      }
    }
    for (const { name, endpoints } of (await cachedStatus()).servers) {
      await eventually(`${name} is ready`, async () => {
        const identity = serverIdentity(CLUSTER, name, "scheduler");
        expect((await apiRequest(endpoints.https, identity, { method: "GET", path: "/readyz" })).status).toBe(200);
      });
    }
  });

  it("reject a write with an old fence", async () => {
    const lease = await getJson("lease", "trireme-scheduler", "-n", "kube-system");
    expect(lease.spec.holderIdentity).toMatch(/^server\d$/);
    const server = (await status()).servers[0]!;
    const response = await apiRequest(server.endpoints.https, serverIdentity(CLUSTER, server.name, "scheduler"), {
      method: "POST",
      path: `/api/v1/namespaces/${NS}/events`,
      headers: { "trireme-fence": "scheduler=1" },
      body: {
        apiVersion: "v1",
        kind: "Event",
        metadata: { name: "fenced-out", namespace: NS },
        involvedObject: { kind: "Pod", name: "x", namespace: NS },
        reason: "Scheduled",
        type: "Normal",
        message: "from a deposed scheduler",
      },
    });
    expect([response.status, response.body.reason]).toEqual([409, "Fenced"]);
    expect((await tryKubectl(["get", "event", "fenced-out", "-n", NS])).stderr).toContain("not found");
  });
});
