/**
 * Goal: an unmodified Prometheus scrapes all components with the configuration that `tri metrics` prints. Method:
 * Debian's Prometheus runs on a node. prometheus.test.ts checks the series, dashboards and alerts.
 */
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT, ensureCluster, kubectl } from "../cluster.ts";
import { eventually } from "../process.ts";
import { Prometheus } from "./prometheus/prometheus.ts";

const RBAC = join(ROOT, "deploy/prometheus/rbac.yaml");

it("Prometheus scrapes every server and node", async () => {
  const { servers, nodes } = await ensureCluster();
  // The namespace of an earlier test may be terminating.
  await kubectl("delete", "-f", RBAC, "--ignore-not-found");
  await kubectl("apply", "-f", RBAC);
  const prometheus = new Prometheus();
  onTestFinished(async () => {
    await prometheus.stop();
    await kubectl("delete", "-f", RBAC);
  });
  await prometheus.start(nodes[0]!);
  await eventually("all components are up, and their samples are stored", async () => {
    const components = (await prometheus.targets()).filter(({ job }) => job !== "kubernetes-pods");
    expect(components.filter(({ health }) => health !== "up")).toEqual([]);
    expect(await prometheus.query("etcd_server_has_leader == 1")).toHaveLength(servers.length);
    expect(await prometheus.query("kubelet_running_pods")).toHaveLength(nodes.length);
  });
});
