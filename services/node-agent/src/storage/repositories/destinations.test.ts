import { HOSTNAME_LABEL } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER } from "@trireme/contracts";
import { expect, it } from "vitest";
import { destinationsOf } from "./destinations.ts";

const node = (name: string, status: string, address?: string) => ({
  metadata: { name },
  status: { conditions: [{ type: "Ready", status }], addresses: address ? [{ type: "InternalIP", address }] : [] },
});
const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
const volume = (home: string, namespace: string, phase: string) => ({
  metadata: { name: "pv", annotations, labels: { [HOSTNAME_LABEL]: home } },
  spec: { local: { path: "/pv" }, claimRef: { namespace } },
  status: { phase },
});
const nodes = [
  node("own", "False", "10.0.0.1"),
  node("up", "True", "10.0.0.2"),
  node("down", "False", "10.0.0.3"),
  node("new", "True"),
];
const volumes = [volume("a", "shop", "Bound"), volume("b", "blog", "Bound"), volume("c", "shop", "Released")];
const informers = { nodes: { list: () => nodes }, volumes: { list: () => volumes } };
const destinations = destinationsOf("own", informers as never, (name, host) => `${name} ${host}` as never);

it("connects to the ready nodes that have an address, and counts its own node as ready", () => {
  expect([destinations.holders(), destinations.unready()]).toEqual([["own 10.0.0.1", "up 10.0.0.2"], ["down"]]);
});

it("finds the nodes with a saved volume of the same namespace", () => {
  expect(destinations.homesOf(volumes[2] as never)).toEqual(["a"]);
});
