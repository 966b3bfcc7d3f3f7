import type { Ingress, KubeObject } from "@trireme/api";
import { HOST_IP, type Listener, boundPortsOf } from "@trireme/contracts";
import { expect, it } from "vitest";
import { type PortState, portConflicts, routeConflicts } from "./port-conflicts.ts";

const service = (port: number, address = "0.0.0.0", namespace = "shop") => ({
  kind: "Service",
  metadata: { name: "web", namespace, annotations: { [HOST_IP]: address } },
  spec: {
    type: address === "0.0.0.0" ? "LoadBalancer" : "ClusterIP",
    externalIPs: address.startsWith("10.") ? [address] : [],
    ports: [{ port }],
  },
});
const ingress = (namespace: string): KubeObject => ({ kind: "Ingress", metadata: { name: "web", namespace } });
const listener = (address: string, port: number, program: string): Listener => ({
  protocol: "tcp",
  address,
  port,
  program,
});
const node = {
  name: "node a",
  published: ["10.0.0.1"],
  addresses: ["10.0.0.1", "10.0.0.2"],
  listeners: [
    listener("0.0.0.0", 22, "sshd"),
    listener("127.0.0.53", 53, "systemd-resolve"),
    listener("127.0.0.1", 5432, "docker-proxy"),
  ],
};

it.each<[KubeObject, Partial<PortState>, string | undefined]>([
  [service(22), {}, "port 22/TCP is in use by sshd on node a"],
  [service(53), {}, undefined],
  [service(5432), {}, "port 127.0.0.1:5432/TCP is in use by a Docker container on node a"],
  [service(5432), { current: boundPortsOf(service(5432)) }, undefined],
  [service(5432, "10.0.0.2"), {}, undefined],
  [service(81, "10.0.0.3"), {}, "no node has the address 10.0.0.3"],
  [service(81, "127.0.0.1"), { others: [service(81, "0.0.0.0", "blog")] }, "already published by Service blog/web"],
  [service(81, "127.0.0.1"), { others: [service(81, "10.0.0.1", "blog")] }, undefined],
  [service(443), { others: [ingress("blog")] }, "already published by Ingress blog/web"],
  [ingress("shop"), { others: [service(80, "0.0.0.0", "blog")] }, "a host name needs ports 80 and 443"],
  [ingress("shop"), { others: [ingress("blog")] }, undefined],
  [ingress("shop"), { machines: [{ ...node, listeners: [listener("0.0.0.0", 80, "nginx")] }] }, "in use by nginx"],
])("checks ports, case %#", (object, state, message) => {
  const found = portConflicts({ wanted: [object], others: [], current: [], machines: [node], ...state });
  expect(found.map((one) => one.message)).toEqual(message === undefined ? [] : [expect.stringContaining(message)]);
});

it("refuses a new route that another project serves", () => {
  const route = (namespace: string, path = "/") =>
    ({ ...ingress(namespace), spec: { rules: [{ host: "shop.test", http: { paths: [{ path }] } }] } }) as Ingress;
  const messages = (...live: Ingress[]): string[] => routeConflicts([route("staging")], live).map((one) => one.message);
  expect(messages(route("shop"))).toEqual(["shop.test/ is already served by the project shop"]);
  expect(messages(route("shop", "/api"))).toEqual([]);
  // A project that has the route already can still be released.
  expect(messages(route("shop"), route("staging"))).toEqual([]);
});

it.each<[KubeObject, Partial<PortState>, string]>([
  [service(22), {}, "publish another port, such as 2222"],
  [service(5432), {}, "publish another port, or stop the container there"],
  [service(53, "127.0.0.53"), {}, "publish another port, or move or stop that program"],
  [service(81, "10.0.0.3"), {}, "the address of a node, such as 10.0.0.1"],
  [service(81), { others: [service(81, "0.0.0.0", "blog"), service(82, "0.0.0.0", "wiki")] }, "such as 83, or remove"],
  [service(443), { others: [ingress("blog")] }, "set x-trireme.host instead"],
  [ingress("shop"), { others: [service(80, "0.0.0.0", "blog")] }, "move that service to another port"],
  [ingress("shop"), { machines: [{ ...node, listeners: [listener("0.0.0.0", 80, "")] }] }, "80 and 443; move or stop"],
])("advises a way out of a conflict, case %#", (object, state, fix) => {
  const found = portConflicts({ wanted: [object], others: [], current: [], machines: [node], ...state });
  expect(found.map((one) => one.fix)).toEqual([expect.stringContaining(fix)]);
});

it("reports a conflict within one file once, and that of all its hosts once", () => {
  const conflicts = (wanted: KubeObject[], others: KubeObject[] = []) =>
    portConflicts({ wanted, others, current: [], machines: [] }).map(({ object }) => wanted.indexOf(object));
  expect(conflicts([service(81), service(81)])).toEqual([1]);
  expect(conflicts([ingress("shop"), ingress("shop")], [service(80)])).toEqual([0]);
});
