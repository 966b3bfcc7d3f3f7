import type { Service } from "@trireme/api";
import { NETWORKS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { peerLookup } from "./networks.ts";

const service = (namespace: string, name: string, networks?: string): Service => ({
  metadata: { name, namespace, annotations: networks === undefined ? {} : { [NETWORKS]: networks } },
  spec: {},
});
const services = [
  service("shop", "web", "proxy,my_db_default"),
  service("shop", "private"),
  service("blog", "cms", "proxy"),
  service("my-db", "db"),
  service("tenant", "cache", "proxy"),
];

it.each([
  ["blog", "web", "shop"],
  ["blog", "private", undefined],
  ["shop", "db", "my-db"],
  ["my-db", "web", "shop"],
  ["blog", "db", undefined],
  ["tenant", "web", "shop"],
  ["shop", "cache", undefined],
])("resolves in %s the name %s to a Service of %s", (namespace, name, expected) => {
  expect(peerLookup(services, (one) => one !== "tenant")(namespace, name)?.metadata.namespace).toBe(expected);
});
