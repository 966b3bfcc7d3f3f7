import type { Node, Service } from "@trireme/api";
import { clusterSettings } from "@trireme/contracts";
import { expect, it } from "vitest";
import { addressLine } from "./address.ts";

const node = (name: string, ready: string, holder: string): Node => ({
  metadata: { name },
  status: {
    conditions: [
      { type: "Ready", status: ready },
      { type: "AddressHolder", status: holder },
    ],
  },
});
const nodes = [node("a", "Unknown", "True"), node("b", "True", "True"), node("c", "True", "False")];
const sites: Service[] = [{ metadata: { name: "web" }, spec: { type: "LoadBalancer" } }];

it("warns if a cluster of several machines has sites, and nothing moves their address", () => {
  expect(addressLine(clusterSettings({}), nodes, sites)).toContain("depends on one machine");
  expect(addressLine(clusterSettings({}), nodes, [])).toBe("");
  expect(addressLine(clusterSettings({}), nodes.slice(2), sites)).toBe("");
  expect(addressLine(clusterSettings({ "ingress.trusted-proxies": "10.0.0.9" }), nodes, sites)).toBe("");
});

it("names the holder, but not a lost one", () => {
  const settings = clusterSettings({ "network.virtual-ip": "192.0.2.100" });
  expect(addressLine(settings, nodes, sites)).toBe("b holds the address 192.0.2.100.");
});
