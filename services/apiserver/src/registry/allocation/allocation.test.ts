import { type KubeObject, NODES, type Node, type Resource, SERVICES, type Service } from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, podNamed, startPipeline } from "../../../testing/fixture.ts";
import type { NamedTarget, PatchOptions } from "../../request/request.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

function at(resource: { group: string; resource: string }, name: string, namespace = "default"): NamedTarget {
  return { resource: resource as Resource, namespace, name };
}

function service(name: string, spec: Service["spec"]): KubeObject {
  return { apiVersion: "v1", kind: "Service", metadata: { name }, spec } as KubeObject;
}

const patch = (target: NamedTarget, body: unknown, type: PatchOptions["type"] = "merge") =>
  fixture.pipeline.patch(ADMIN, target, { type, body, fieldValidation: "Strict", fieldManager: "t" });

describe("allocation", () => {
  it("gives each Service a unique address and releases it", async () => {
    const created = (await fixture.create(service("a", { ports: [{ port: 80 }] }))) as Service;
    const address = created.spec!.clusterIP!;
    expect(address).toMatch(/^10\.96\./);
    const same = service("b", { clusterIP: address, ports: [{ port: 80 }] });
    await expect(fixture.create(same)).rejects.toThrow("provided IP is already allocated");
    await fixture.pipeline.delete(ADMIN, at(SERVICES, "a"), {});
    expect(((await fixture.create(same)) as Service).spec?.clusterIP).toBe(address);
    const outside = service("c", { clusterIP: "10.97.0.1", ports: [{ port: 80 }] });
    await expect(fixture.create(outside)).rejects.toThrow("not in the valid range 10.96.0.1-10.96.255.254");
  });

  it("allocates node ports, keeps them in updates, and releases them", async () => {
    const created = (await fixture.create(service("a", { type: "NodePort", ports: [{ port: 80 }] }))) as Service;
    const { nodePort } = created.spec!.ports![0]!;
    expect(nodePort).toBeGreaterThanOrEqual(30_000);
    const put = service("a", { type: "NodePort", ports: [{ port: 80, targetPort: 8080 }] });
    const updated = (await fixture.pipeline.update(ADMIN, at(SERVICES, "a"), put, {})).object as Service;
    expect(updated.spec?.ports?.[0]).toMatchObject({ targetPort: 8080, nodePort });
    expect(updated.spec?.clusterIP).toBe(created.spec?.clusterIP);
    const taken = service("b", { type: "NodePort", ports: [{ port: 81, nodePort: nodePort! }] });
    await expect(fixture.create(taken)).rejects.toThrow("provided port is already allocated");
    await patch(at(SERVICES, "a"), { spec: { type: "ClusterIP" } });
    expect(((await fixture.create(taken)) as Service).spec?.ports?.[0]?.nodePort).toBe(nodePort);
  });

  it("shares a node port between the protocols of one port", async () => {
    const nodePortsOf = async (name: string, ...given: object[]) => {
      const ports = given.map((one, i) => ({ name: `p${i}`, port: 53, ...one }));
      const { spec } = (await fixture.create(service(name, { type: "NodePort", ports }))) as Service;
      return spec.ports!.map(({ nodePort }) => nodePort);
    };
    const udp = { protocol: "UDP" };
    expect(await nodePortsOf("a", udp, { nodePort: 30_053 })).toEqual([30_053, 30_053]);
    const [separate] = await nodePortsOf("b", udp, { nodePort: 30_054 }, { ...udp, port: 54, nodePort: 30_054 });
    expect(separate).not.toBe(30_054);
    const [first, other, second] = await nodePortsOf("c", {}, { port: 54 }, udp);
    expect(second).toBe(first);
    expect(other).not.toBe(first);
  });

  it("checks and keeps requested node ports of a load balancer that allocates none", async () => {
    const spec = { type: "LoadBalancer", allocateLoadBalancerNodePorts: false };
    const ports = [
      { name: "a", port: 80 },
      { name: "b", port: 81, nodePort: 30_081 },
    ];
    const created = (await fixture.create(service("a", { ...spec, ports }))) as Service;
    const outside = patch(at(SERVICES, "a"), { spec: { ports: [{ port: 80, nodePort: 22 }] } });
    await expect(outside).rejects.toThrow("provided port is not in the valid range");
    expect(created.spec.ports!.map(({ nodePort }) => nodePort)).toEqual([undefined, 30_081]);
  });

  it("allocates a health check port for external traffic to local endpoints", async () => {
    const spec = { type: "LoadBalancer", externalTrafficPolicy: "Local", ports: [{ port: 80 }] };
    const portOf = (object: KubeObject): number | undefined => (object as Service).spec.healthCheckNodePort;
    const port = portOf(await fixture.create(service("a", spec)))!;
    expect(port).toBeGreaterThanOrEqual(30_000);
    const kept = (await fixture.pipeline.update(ADMIN, at(SERVICES, "a"), service("a", spec), {})).object as KubeObject;
    expect(portOf(kept)).toBe(port);
    const same = service("b", { ...spec, healthCheckNodePort: port });
    await expect(fixture.create(same)).rejects.toThrow("provided port is already allocated");
    const other = service("c", { ...spec, externalTrafficPolicy: "Cluster", healthCheckNodePort: 30_999 });
    await expect(fixture.create(other)).rejects.toThrow("may only be set when `type` is 'LoadBalancer'");
    await patch(at(SERVICES, "a"), { spec: { externalTrafficPolicy: "Cluster" } });
    expect(portOf(await fixture.create(same))).toBe(port);
  });

  it("removes what another type of Service does not have", async () => {
    const types = { ClusterIP: {}, NodePort: {}, LoadBalancer: { externalTrafficPolicy: "Local" }, ExternalName: {} };
    for (const [from, spec] of Object.entries(types)) {
      for (const type of Object.keys(types)) {
        const name = `${from}-${type}`.toLowerCase();
        const ports = [{ port: 80 }];
        await fixture.create(
          service(name, { type: from, externalName: "example.com", ports, ...spec } as Service["spec"]),
        );
        const changed = (await patch(at(SERVICES, name), { spec: { type } })).object as Service;
        const { clusterIP, externalTrafficPolicy, allocateLoadBalancerNodePorts } = changed.spec;
        const isOpen = type === "NodePort" || type === "LoadBalancer";
        expect([name, changed.spec.ports![0]!.nodePort !== undefined]).toEqual([name, isOpen]);
        expect([name, externalTrafficPolicy !== undefined]).toEqual([name, isOpen]);
        expect([name, clusterIP !== undefined]).toEqual([name, type !== "ExternalName"]);
        expect([name, allocateLoadBalancerNodePorts]).toEqual([name, type === "LoadBalancer" ? true : undefined]);
      }
    }
  });

  it("allocates ports of external addresses to one Service in the cluster, and releases them", async () => {
    const wanted = (name: string, externalIPs: string[], port = 80): KubeObject =>
      service(name, { externalIPs, ports: [{ port }] });
    const other = await startPipeline(fixture.store);
    await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "b" } });
    const inB = wanted("one", ["192.0.2.7"]);
    inB.metadata.namespace = "b";
    const raced = await Promise.allSettled([
      fixture.create(wanted("a", ["192.0.2.7", "192.0.2.7", "2001:db8::7"])),
      other.create(inB),
    ]);
    expect(raced.map(({ status }) => status).toSorted()).toEqual(["fulfilled", "rejected"]);
    const lost = raced.find((one) => one.status === "rejected")!;
    expect(String(lost.reason)).toContain(
      'spec.externalIPs[0]: Invalid value: "192.0.2.7": TCP port 80 of this address is already allocated to a Service',
    );
    await fixture.create(wanted("c", ["192.0.2.7"], 81));
    const winner = raced[0]!.status === "fulfilled" ? at(SERVICES, "a") : { ...at(SERVICES, "one"), namespace: "b" };
    await fixture.pipeline.delete(ADMIN, winner, {});
    await fixture.create(wanted("d", ["192.0.2.7"]));
    // Addresses in `status.loadBalancer` are claimed by the Service too.
    await fixture.create(service("lb", { type: "LoadBalancer", ports: [{ port: 80 }] }));
    const reported = (ip: string) =>
      fixture.pipeline.patch(
        ADMIN,
        { ...at(SERVICES, "lb"), subresource: "status" },
        { type: "merge", body: { status: { loadBalancer: { ingress: [{ ip }] } } } },
      );
    await expect(reported("192.0.2.7")).rejects.toThrow("status.loadBalancer.ingress[0].ip: Invalid value");
    await reported("192.0.2.8");
    await expect(fixture.create(wanted("e", ["192.0.2.8"]))).rejects.toThrow("already allocated");
    other.cache.stop();
  });

  it("rejects external addresses and host ports of the cluster itself", async () => {
    const address = [{ type: "InternalIP", address: "192.0.2.21" }];
    await fixture.create({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: "n" },
      status: { addresses: address },
    } as KubeObject);
    const external = (ip: string, port: number): Promise<KubeObject> =>
      fixture.create(service(`s${port}`, { externalIPs: [ip], ports: [{ port }] }));
    await expect(external("10.96.0.1", 443)).rejects.toThrow("may not be in the range of Services (10.96.0.0/16)");
    await expect(external("10.244.3.4", 80)).rejects.toThrow("may not be in the range of pods (10.244.0.0/16)");
    // 10.0.0.1 is the fixture's own server address.
    for (const [ip, port] of [
      ["192.0.2.21", 53],
      ["192.0.2.21", 30_080],
      ["10.0.0.1", 6443],
      ["10.0.0.1", 2379],
    ] as const) {
      await expect(external(ip, port), `${ip}:${port}`).rejects.toThrow("reserved for the cluster itself");
    }
    await external("192.0.2.21", 80);
    await external("192.0.2.99", 6443);
    const pod = podNamed("p");
    const ports = (port: object): KubeObject =>
      ({
        ...pod,
        spec: { containers: [{ name: "c", image: "i", ports: [{ containerPort: 80, ...port }] }] },
      }) as KubeObject;
    await expect(fixture.create(ports({ hostPort: 30_080 }))).rejects.toThrow(
      "spec.containers[0].ports[0].hostPort: Invalid value: 30080: may not be in the range of node ports (30000-32767)",
    );
    await expect(fixture.create(ports({ hostPort: 443, hostIP: "10.96.0.1" }))).rejects.toThrow(
      "must be an address of a node",
    );
    await fixture.create(ports({ hostPort: 8080 }));
  });

  it.each(["containers", "initContainers"])("rejects host ports of %s in other namespaces", async (list) => {
    await fixture.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: "b" } });
    const addresses = [{ type: "InternalIP", address: "192.0.2.21" }];
    await fixture.create({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name: "n" },
      status: { addresses },
    } as KubeObject);
    const ports = [{ containerPort: 80, hostPort: 80 }];
    const spec = {
      nodeName: "n",
      containers: [{ name: "main", image: "i" }],
      [list]: [{ name: "c", image: "i", ports }],
    };
    await fixture.create({ ...podNamed("p"), spec } as KubeObject);
    const thief = service("s", { externalIPs: ["192.0.2.21"], ports: [{ port: 80 }] });
    thief.metadata.namespace = "b";
    await expect(fixture.create(thief)).rejects.toThrow("TCP port 80 is in use as a pod's host port");
    await fixture.create(service("own", { externalIPs: ["192.0.2.21"], ports: [{ port: 80 }] }));
  });

  it("drops the addresses of a load balancer that changes its type", async () => {
    await fixture.create(service("a", { type: "LoadBalancer", ports: [{ port: 80 }] }));
    const status = { loadBalancer: { ingress: [{ ip: "192.0.2.21" }] } };
    await patch({ ...at(SERVICES, "a"), subresource: "status" }, { status });
    await patch(at(SERVICES, "a"), { spec: { type: "ClusterIP" } });
    const { object } = await patch(at(SERVICES, "a"), { spec: { type: "LoadBalancer", loadBalancerClass: "x" } });
    expect((object as Service).status?.loadBalancer).toEqual({});
  });

  it("limits the allocations of a Service", async () => {
    const externalIPs = Array.from({ length: 13 }, (_, i) => `192.0.2.${i + 1}`);
    const ports = Array.from({ length: 10 }, (_, i) => ({ name: `p${i}`, port: i + 1 }));
    await expect(fixture.create(service("a", { externalIPs, ports }))).rejects.toThrow("Too many");
    await fixture.create(service("a", { externalIPs: externalIPs.slice(0, 11), ports }));
    await expect(patch(at(SERVICES, "a"), { spec: { externalIPs } })).rejects.toThrow("Too many");
    await fixture.pipeline.delete(ADMIN, at(SERVICES, "a"), {});
  });

  it("gives different addresses and blocks at two concurrent servers", async () => {
    const other = await startPipeline(fixture.store);
    const both = [fixture, other];
    const services = await Promise.all(
      Array.from({ length: 20 }, (_, i) => both[i % 2]!.create(service(`s${i}`, { ports: [{ port: 80 }] }))),
    );
    expect(new Set(services.map((one) => (one as Service).spec!.clusterIP)).size).toBe(20);
    const nodes = await Promise.all(
      Array.from({ length: 6 }, (_, i) =>
        both[i % 2]!.create({ apiVersion: "v1", kind: "Node", metadata: { name: `n${i}` } }),
      ),
    );
    expect(new Set(nodes.map((one) => (one as Node).spec!.podCIDR)).size).toBe(6);
    await fixture.pipeline.delete(ADMIN, at(NODES, "n0"), {});
    other.cache.stop();
  });
});
