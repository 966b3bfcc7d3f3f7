import type { Service } from "@trireme/api";
import { ALIAS_OF, HTTP_PORT } from "@trireme/contracts";
import { expect, it } from "vitest";
import { httpPortsOf } from "./http-ports.ts";

const service = (name: string, spec: object = {}, annotations: object = {}, namespace = "n"): Service => ({
  metadata: { name, namespace, annotations: { [HTTP_PORT]: "80", ...annotations } },
  spec: { clusterIP: "10.96.0.9", selector: { app: "web" }, ports: [{ port: 80 }], ...spec },
});

const backendsOf = (...services: Service[]): string[] =>
  httpPortsOf(services).map(({ backend }) => backend.service.metadata.name);

it.each([
  { clusterIP: "None" },
  { selector: {} },
  { ports: [{ port: 81 }, { port: 80, protocol: "UDP" }] },
  { sessionAffinity: "ClientIP" },
  { internalTrafficPolicy: "Local" },
])("a Service with %j keeps plain connections", (spec) => {
  expect(backendsOf(service("web", spec))).toEqual([]);
});

it("an alias uses the backend of its Service only if both lead to the same port of the same pods", () => {
  const backendOf = (spec: object, namespace?: string): string | undefined =>
    backendsOf(service("alias", spec, { [ALIAS_OF]: "web" }, namespace), service("web"))[0];
  expect(backendOf({})).toBe("web");
  expect(backendOf({ selector: { app: "other" } })).toBe("alias");
  expect(backendOf({ ports: [{ port: 80, targetPort: 81 }] })).toBe("alias");
  expect(backendOf({}, "another")).toBe("alias");
});

it("a namespace has at most 100 HTTP ports", () => {
  const many = Array.from({ length: 101 }, (_, index) => service(`web-${index}`));
  expect(backendsOf(...many, service("web", {}, {}, "other"))).toHaveLength(101);
});
