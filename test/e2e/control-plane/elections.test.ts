/**
 * Goal: a deposed singleton cannot write. Method: a write with a stale fencing token. failures/lost-server.test.ts has
 * the failover.
 */
import { beforeAll, afterAll, describe, expect, it } from "vitest";
import { CLUSTER, ensureCluster, freshNamespace, getJson, leaveNamespace, status, tryKubectl } from "../cluster.ts";
import { apiRequest, serverIdentity } from "../api-request.ts";

const NS = "elections";

describe("elections", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
  });
  afterAll(async () => {
    await leaveNamespace(NS);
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
