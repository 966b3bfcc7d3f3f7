import { describe, expect, it } from "vitest";
import { planCluster } from "../cluster-plan.ts";
import { connectScript, planUplink } from "./uplink-plan.ts";

const plan = planCluster({ name: "a", index: 7, servers: 1, nodes: 1, httpsPort: 6443, grpcPort: 6444 }, "/x");

describe("planUplink", () => {
  it("sets no variable without a proxy", () => {
    expect(planUplink(plan, { no_proxy: "a", HTTP_PROXY: "" })).toEqual({ proxyVariables: {}, loopbackPorts: [] });
  });

  it("sets both spellings, and excludes the cluster from the proxy", () => {
    const own = ".corp,localhost,127.0.0.1,172.30.7.0/24,10.244.0.0/14,10.96.0.0/16,.svc,.cluster.local";
    const { proxyVariables } = planUplink(plan, { https_proxy: "p:1", no_proxy: ".corp" });
    expect(proxyVariables).toEqual({ HTTPS_PROXY: "p:1", https_proxy: "p:1", NO_PROXY: own, no_proxy: own });
  });

  it.each([
    ["http://user:p%40ss@127.0.0.1:3128/", [3128]],
    ["LOCALHOST:8080", [8080]],
    ["http://localhost:80", [80]],
    ["socks5://127.0.0.1", [1080]],
    ["http://127.0.0.1.example:3128", []],
    ["http://localhost:1@proxy.corp:3128", []],
    ["http://", []],
  ])("finds the loopback port of %s", (proxy, ports) => {
    expect(planUplink(plan, { HTTP_PROXY: proxy, HTTPS_PROXY: proxy }).loopbackPorts).toEqual(ports);
  });
});

it("an existing cluster keeps its pod range", () => {
  const old = planCluster(plan.shape, "/x", () => ({ podCidr: "10.244.0.0/16" }));
  expect(connectScript(old, planUplink(old, {}))).toContain("unreachable 10.244.0.0/16");
  expect(connectScript(plan, planUplink(plan, {}))).toContain("unreachable 10.244.0.0/14");
});
