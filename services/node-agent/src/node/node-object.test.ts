import { describe, expect, it } from "vitest";
import { type MachineFacts, type NodeHealth, newNode, nodeStatus } from "./node-object.ts";

const allocatable = { cpuMilli: 1900, memoryBytes: 1024 };
const machine = { name: "n1", cpus: 2, memoryBytes: 4096, diskBytes: 1024, allocatable } as MachineFacts;
const health: NodeHealth = {
  runtimeReady: true,
  runtimeMessage: "",
  networkReady: true,
  isShuttingDown: false,
  pressures: new Set(),
};

describe("the status of a node", () => {
  it("has the allocatable resources and the external address", () => {
    const status = nodeStatus({ ...machine, externalAddress: "203.0.113.7" }, health, undefined, 0);
    expect(status.capacity).toMatchObject({ cpu: "2", memory: "4Ki" });
    expect(status.allocatable).toMatchObject({ cpu: "1900m", memory: "1Ki", pods: "110" });
    expect(status.addresses).toContainEqual({ type: "ExternalIP", address: "203.0.113.7" });
  });

  it("keeps the addresses of a cloud controller, unless the machine has moved", () => {
    const inCloud = { ...machine, address: "10.0.0.1", externalCloudProvider: true, providerId: "hcloud://1" };
    const { metadata, spec } = newNode(inCloud, health, 0);
    const taint = { key: "node.cloudprovider.kubernetes.io/uninitialized", value: "true", effect: "NoSchedule" };
    expect(spec).toEqual({ providerID: "hcloud://1", taints: [taint] });
    expect(metadata.annotations).toHaveProperty(["alpha.kubernetes.io/provided-node-ip"], "10.0.0.1");
    const addresses = [
      { type: "InternalIP", address: "10.0.0.1" },
      { type: "ExternalIP", address: "203.0.113.7" },
    ];
    expect(nodeStatus(inCloud, health, { addresses }, 0).addresses).toEqual(addresses);
    expect(nodeStatus({ ...inCloud, address: "10.0.0.2" }, health, { addresses }, 0).addresses![0]!.address).toBe(
      "10.0.0.2",
    );
  });

  it("has the holder's condition only while the node is a candidate", () => {
    const holder = nodeStatus(
      machine,
      { ...health, holderCondition: { type: "AddressHolder", status: "True" } },
      undefined,
      0,
    );
    expect(holder.conditions).toContainEqual(expect.objectContaining({ type: "AddressHolder" }));
    expect(nodeStatus(machine, health, holder, 0)).toEqual(nodeStatus(machine, health, undefined, 0));
  });

  it("has the condition ImagesMissing only while a copy fails", () => {
    const lacking = nodeStatus(machine, { ...health, imageProblem: "shop:1: no room" }, undefined, 0);
    expect(lacking.conditions).toContainEqual(expect.objectContaining({ type: "ImagesMissing", status: "True" }));
    expect(nodeStatus(machine, health, lacking, 0)).toEqual(nodeStatus(machine, health, undefined, 0));
  });

  it("has quantities in the form that the API stores", () => {
    const round = { ...machine, diskBytes: 2 ** 30, allocatable: { cpuMilli: 2000, memoryBytes: 2 ** 21 } };
    const { allocatable: stored } = nodeStatus(round, health, undefined, 0);
    expect(stored).toMatchObject({ cpu: "2", memory: "2Mi", "ephemeral-storage": "1Gi" });
  });

  it("keeps extended resources, which follow the capacity", () => {
    const first = nodeStatus(machine, health, undefined, 0);
    const patched = { ...first, capacity: { ...first.capacity, "example.com/gpu": "2", cpu: "64" } };
    const second = nodeStatus(machine, health, patched, 0);
    expect(second.allocatable).toEqual({ ...first.allocatable, "example.com/gpu": "2" });
    expect(nodeStatus(machine, health, { ...second, capacity: first.capacity! }, 0)).toEqual(first);
  });
});
