/** Goal: no tenant can abuse the search for the proxy's clients. The integration tests check its result. */
import type { Ipv4, Ipv4Cidr, NetworkPolicy, Pod, Service } from "@trireme/api";
import { HTTP_PORT } from "@trireme/contracts";
import { expect, it, vi } from "vitest";
import { httpPortsOf } from "../proxy/http-ports.ts";
import { httpClients } from "./http-clients.ts";
import { Peers } from "./peers.ts";

const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index));

/** A namespace whose pods have distinct labels. Its policy admits everyone, but only after `misses` other peers. */
function tenant(namespace: string, subnet: number, size: number, misses: number) {
  const pods = times(size, (index): [Ipv4, Pod] => [
    `10.244.1.${subnet * 100 + index}` as Ipv4,
    {
      metadata: { namespace, name: `p${index}`, uid: `${namespace}${index}`, labels: { app: "a", index: `${index}` } },
      spec: { containers: [] },
    },
  ]);
  const services = times(size, (index): Service => ({
    metadata: { namespace, name: `s${index}`, annotations: { [HTTP_PORT]: "80" } },
    spec: { clusterIP: `10.96.${subnet}.${index}`, selector: { app: "a" }, ports: [{ port: 80 }] },
  }));
  const peers = [
    ...times(misses, (index) => ({ podSelector: { matchLabels: { no: `${index}` } } })),
    { namespaceSelector: {} },
  ];
  const policy: NetworkPolicy = {
    metadata: { namespace, name: "p" },
    spec: { podSelector: {}, ingress: [{ from: peers }], egress: [{ to: peers }] },
  };
  return { pods, services, policy };
}

function stateOf(...tenants: ReturnType<typeof tenant>[]) {
  const pods = tenants.flatMap((one) => one.pods);
  return {
    policies: tenants.map(({ policy }) => policy),
    httpPorts: httpPortsOf(tenants.flatMap(({ services }) => services)),
    namespaces: ["evil", "shop", "kube-system"].map((name) => ({ metadata: { name } })),
    peers: new Map(pods),
    local: new Map(pods),
    nodes: [],
    aliases: [],
    podCidrs: ["10.244.1.0/24" as Ipv4Cidr],
  };
}

it("admits no address of a deleted pod, which a pod of another tenant may get next", () => {
  const state = stateOf(tenant("shop", 2, 2, 0));
  state.peers.delete("10.244.1.201" as Ipv4);
  const clients = httpClients(state, new Peers(state.peers, state.namespaces));
  expect(clients).toEqual(["10.244.1.200 . 10.96.2.0 . 80", "10.244.1.200 . 10.96.2.1 . 80"]);
});

it("bounds the work for a tenant without policies", () => {
  const state = { ...stateOf(tenant("evil", 1, 50, 0)), policies: [] };
  expect(httpClients(state, new Peers(state.peers, state.namespaces)).length).toBeLessThan(1000);
});

it("bounds the work for the policies of a tenant, and keeps the clients of the others", () => {
  const state = stateOf(tenant("evil", 1, 20, 1900), tenant("shop", 2, 2, 3));
  const peers = new Peers(state.peers, state.namespaces);
  const isSelected = vi.spyOn(peers, "isSelected");
  const clients = httpClients(state, peers);
  const tested = isSelected.mock.calls.reduce((sum, [selectors]) => sum + selectors.length, 0);
  expect(tested).toBeLessThan(500_000);
  expect(clients).toEqual(
    expect.arrayContaining([0, 1].flatMap((pod) => [0, 1].map((to) => `10.244.1.20${pod} . 10.96.2.${to} . 80`))),
  );
});
