import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { isOffline } from "./choose-plan.ts";
import { planCluster } from "./cluster-plan.ts";
import { environmentOf } from "./keeper.ts";
import { tryLock } from "./state.ts";
import { localClusterStatus } from "./status.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-local-"));
afterAll(() => rmSync(dir, { recursive: true }));

describe("isOffline", () => {
  it.each([
    [{}, undefined, undefined, false],
    [{}, "", {}, false],
    [{}, "0", undefined, false],
    [{}, "1", undefined, true],
    [{}, "1", {}, true],
    [{}, undefined, { offline: true }, true],
    [{ offline: true }, "0", {}, true],
    [{ online: true }, "1", { offline: true }, false],
  ] as const)("options %j, variable %j and cluster %j: %s", (options, variable, current, expected) => {
    expect(isOffline(options, variable, current)).toBe(expected);
  });
});

describe("tryLock", () => {
  it("is exclusive until released", async () => {
    const name = `test-${process.pid}`;
    const release = await tryLock(name);
    expect(release).toBeDefined();
    expect(await tryLock(name)).toBeUndefined();
    release?.();
    const again = await tryLock(name);
    expect(again).toBeDefined();
    again?.();
  });
});

describe("localClusterStatus", () => {
  it("has a stable format, with null for stopped processes", () => {
    const shape = { name: "s", index: 3, servers: 1, nodes: 1, httpsPort: 6443, grpcPort: 6444 };
    const status = localClusterStatus(planCluster(shape, dir), {
      leaders: new Set(["server1"]),
      elections: { relay: "server1" },
    });
    expect(status).toEqual({
      kubeconfig: `${dir}/s/admin.kubeconfig`,
      apiAddress: "https://127.0.0.1:6443",
      grpcAddress: "127.0.0.1:6444",
      servers: [
        {
          name: "server1",
          address: "172.30.3.11",
          netns: "tri-s-server1",
          leader: true,
          pids: { supervisor: null, store: null, control: null, nats: null },
          endpoints: {
            etcd: "172.30.3.11:2379",
            https: "172.30.3.11:6443",
            grpc: "172.30.3.11:6444",
            metrics: "172.30.3.11:6445",
          },
        },
      ],
      nodes: [
        {
          name: "node1",
          address: "172.30.3.21",
          netns: "tri-s-node1",
          pids: { supervisor: null, agent: null, containerd: null, dns: null },
          criSocket: `${dir}/s/hosts/node1/containerd/containerd.sock`,
        },
      ],
      balancer: { pid: null, address: "127.0.0.1:6443" },
      elections: { relay: "server1" },
      etcd: {
        endpoints: ["172.30.3.11:2379"],
        cacert: `${dir}/s/pki/store-ca.crt`,
        cert: `${dir}/s/pki/operator.crt`,
        key: `${dir}/s/pki/operator.key`,
      },
    });
  });
});

describe("environmentOf", () => {
  it("keeps only the listed variables", () => {
    const env = { PATH: "/bin", https_proxy: "p", TRIREME_OFFLINE: "1", NODE_EXTRA_CA_CERTS: "/ca", SECRET: "s" };
    expect(environmentOf({ ...env, HOME: undefined })).toEqual({
      PATH: "/bin",
      TRIREME_OFFLINE: "1",
    });
  });
});
