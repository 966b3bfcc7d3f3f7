import type { Ingress } from "@trireme/api";
import { NGINX_PREFIX, PROXY_PREFIX, planIngresses } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { Target } from "../proxy/endpoints.ts";
import type { Slots } from "./slots.ts";
import { stickyEntries } from "./sticky.ts";

const pod = (index: number) => ({ ip: `10.0.0.${index}`, port: 80 }) as Target;
const bucketsOf = (slots: Slots): string[] => stickyEntries("web", slots).filter((line) => line.includes("/"));

it("assigns addresses independently of a node's slots", () => {
  expect(bucketsOf([pod(1), pod(2)])).toEqual(bucketsOf([undefined, pod(2), pod(1)]));
});

it("moves addresses only to a new pod", () => {
  const before = bucketsOf([pod(1), pod(2)]);
  const moved = bucketsOf([pod(1), pod(2), pod(3)]).filter((line) => !before.includes(line));
  expect(moved.length).toBeGreaterThan(0);
  expect(bucketsOf([pod(3)])).toEqual(expect.arrayContaining(moved));
});

it.each([1, 1000])("keeps a namespace's entries below 1 MiB, with paths of %i characters", (length) => {
  const annotations = { [`${PROXY_PREFIX}sticky`]: "true", [`${NGINX_PREFIX}rewrite-target`]: "/$1" };
  const paths = Array.from({ length: 2000 }, (_, index) => ({
    path: `/${String(index).padEnd(length, "a")}/(.*)`,
    pathType: "ImplementationSpecific",
    backend: { service: { name: "web", port: { number: 80 } } },
  }));
  const metadata = { name: "web", namespace: "greedy", annotations };
  const ingress = { metadata, spec: { rules: [{ host: "a.test", http: { paths } }] } } as Ingress;
  const { targets } = planIngresses([ingress], () => undefined);
  expect(targets.length).toBeGreaterThan(100);
  expect(targets.flatMap(({ name }) => stickyEntries(name, [pod(1)])).join("\n").length).toBeLessThan(2 ** 20);
});
