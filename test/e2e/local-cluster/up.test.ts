/**
 * Goal: `tri up` starts a cluster with a working example, and is idempotent. Method: the real command, an HTTP request
 * to the printed URL, and a comparison of all pids and resourceVersions.
 */
import { existsSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { type Any, CLUSTER, HELLO, ensureCluster, getJson, settledStatus, status, triOk } from "../cluster.ts";
import { fetchText } from "../http.ts";

const objectsIn = async (namespace: string): Promise<Any[]> =>
  (await getJson("deployments,services,configmaps,pods", "-n", namespace)).items;

describe("tri up -f hello.yaml", () => {
  let output = "";
  beforeAll(async () => {
    await ensureCluster();
    output = await triOk("up", "-f", HELLO);
  });

  it("prints a local URL that reaches the Service", async () => {
    const url = /http:\/\/127\.0\.0\.1:\d+\/?/.exec(output)?.[0];
    expect(url, output).toBeDefined();
    expect(await fetchText(url!)).toMatch(/hello-/);
  });

  it("changes nothing when run again", async () => {
    const before = await status();
    const objects = async (): Promise<string[]> =>
      // The namespaces of earlier files may still be terminating.
      (await Promise.all(["default", "kube-system"].map(objectsIn)))
        .flat()
        .map(
          (item: { metadata: { uid: string; generation?: number } }) =>
            `${item.metadata.uid} ${item.metadata.generation}`,
        );
    const objectsBefore = await objects();
    await triOk("up", "-f", HELLO);
    const after = await status();
    expect(after.servers.map((server) => server.pids)).toEqual(before.servers.map((server) => server.pids));
    expect(after.nodes.map((node) => node.pids)).toEqual(before.nodes.map((node) => node.pids));
    expect(after.balancer).toEqual(before.balancer);
    expect(await objects()).toEqual(objectsBefore);
  });

  it("created a host key on each host, and CA keys only on servers", async () => {
    const hosts = ["server1", "server2", "server3", "node1", "node2", "node3"];
    const { items } = await getJson("configmaps", "-n", "kube-system", "-l", "trireme.io/host");
    const idOf = (name: string): string | undefined =>
      items.find((item: Any) => item.metadata.name === `trireme-host-${name}`)?.data.hostId;
    const ids = hosts.map(idOf);
    expect(ids).not.toContain(undefined);
    expect(new Set(ids).size).toBe(hosts.length);
    const dir = `/var/lib/trireme/${CLUSTER}`;
    const holdsKeys = (name: string): boolean => existsSync(`${dir}/hosts/${name}/pki/shared/ca.key`);
    expect(hosts.filter(holdsKeys)).toEqual(["server1", "server2", "server3"]);
    expect(existsSync(`${dir}/pki/ca.key`)).toBe(false);
  });

  it("reports three servers with one leader, three nodes, and the leaders of all elections", async () => {
    const now = await settledStatus();
    expect(now.servers.map((server) => server.name)).toEqual(["server1", "server2", "server3"]);
    expect(now.servers.filter((server) => server.leader)).toHaveLength(1);
    expect(now.nodes.map((node) => node.name)).toEqual(["node1", "node2", "node3"]);
    expect(Object.keys(now.elections).toSorted()).toEqual(["controllers", "relay", "scheduler"]);
  });
});
