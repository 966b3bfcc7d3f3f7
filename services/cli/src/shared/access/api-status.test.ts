import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { describeApiStatus, readApiStatus } from "./api-status.ts";

it("lists the servers and nodes with their state", async () => {
  const endpoints = [
    { hostname: "a", addresses: ["10.0.0.1"], conditions: { ready: true } },
    { hostname: "b", addresses: ["10.0.0.2"], conditions: { ready: false } },
  ];
  const status = {
    addresses: [{ type: "InternalIP", address: "10.0.0.1" }],
    conditions: [{ type: "Ready", status: "True" }],
  };
  const items = [{ metadata: { name: "a" }, spec: { unschedulable: true }, status }];
  const resource = () => ({ get: async () => ({ endpoints }), list: async () => ({ items }) });
  const client = { currentServer: "10.0.0.1:6443", resource } as unknown as ApiClient;
  expect(describeApiStatus(await readApiStatus(client)).split("\n")).toEqual([
    "api  https://10.0.0.1:6443",
    "",
    "NAME   ROLE     ADDRESS    STATUS",
    "a      server   10.0.0.1   Ready",
    "b      server   10.0.0.2   NotReady",
    "a      node     10.0.0.1   Ready,SchedulingDisabled",
    "",
  ]);
});
