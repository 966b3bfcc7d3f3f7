import type { Pod, Service } from "@trireme/api";
import { PART_OF_LABEL, REPLICATED_CLAIM, WARM_UP_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { serviceEnvironment } from "./service-environment.ts";

const pod = (spec: Partial<Pod["spec"]> = {}): Pod => ({
  metadata: { name: "p", namespace: "shop" },
  spec: { containers: [], ...spec },
});
const service = (namespace: string, name: string, clusterIP: string, ports: object[]): Service =>
  ({ metadata: { namespace, name }, spec: { clusterIP, ports } }) as Service;
const services = [
  service("default", "kubernetes", "10.96.0.1", [{ name: "https", port: 443 }]),
  service("shop", "my-db", "10.96.0.9", [
    { name: "sql", port: 5432, protocol: "TCP" },
    { name: "dns-udp", port: 53, protocol: "UDP" },
  ]),
  service("shop", "headless", "None", [{ port: 1 }]),
  service("other", "elsewhere", "10.96.0.8", [{ port: 1 }]),
];

describe("serviceEnvironment", () => {
  it("contains the API and the Services in the pod's namespace, as in kubelet", () => {
    expect(Object.fromEntries(serviceEnvironment(pod(), services))).toEqual({
      KUBERNETES_SERVICE_HOST: "10.96.0.1",
      KUBERNETES_SERVICE_PORT: "443",
      KUBERNETES_SERVICE_PORT_HTTPS: "443",
      KUBERNETES_PORT: "tcp://10.96.0.1:443",
      KUBERNETES_PORT_443_TCP: "tcp://10.96.0.1:443",
      KUBERNETES_PORT_443_TCP_PROTO: "tcp",
      KUBERNETES_PORT_443_TCP_PORT: "443",
      KUBERNETES_PORT_443_TCP_ADDR: "10.96.0.1",
      MY_DB_SERVICE_HOST: "10.96.0.9",
      MY_DB_SERVICE_PORT: "5432",
      MY_DB_SERVICE_PORT_SQL: "5432",
      MY_DB_SERVICE_PORT_DNS_UDP: "53",
      MY_DB_PORT: "tcp://10.96.0.9:5432",
      MY_DB_PORT_5432_TCP: "tcp://10.96.0.9:5432",
      MY_DB_PORT_5432_TCP_PROTO: "tcp",
      MY_DB_PORT_5432_TCP_PORT: "5432",
      MY_DB_PORT_5432_TCP_ADDR: "10.96.0.9",
      MY_DB_PORT_53_UDP: "udp://10.96.0.9:53",
      MY_DB_PORT_53_UDP_PROTO: "udp",
      MY_DB_PORT_53_UDP_PORT: "53",
      MY_DB_PORT_53_UDP_ADDR: "10.96.0.9",
    });
  });

  it("is empty for a compose service, unless it has a token", () => {
    const metadata = { name: "p", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6" } };
    const sizeWith = (automountServiceAccountToken: boolean): number =>
      serviceEnvironment({ ...pod({ enableServiceLinks: false, automountServiceAccountToken }), metadata }, services)
        .size;
    expect([sizeWith(false), sizeWith(true)]).toEqual([0, 8]);
  });

  it("has the API for a member of a database, which mounts its token itself", () => {
    const metadata = {
      name: "db-0",
      namespace: "shop",
      annotations: { [WARM_UP_SECONDS]: "6", [REPLICATED_CLAIM]: "data" },
      ownerReferences: [{ apiVersion: "apps/v1", kind: "StatefulSet", name: "db", uid: "u", controller: true }],
    };
    const member = { ...pod({ enableServiceLinks: false, automountServiceAccountToken: false }), metadata };
    expect(serviceEnvironment(member, services).has("KUBERNETES_SERVICE_HOST")).toBe(true);
  });

  it("has the API for a manifest that only resembles a compose service", () => {
    const metadata = { name: "p", namespace: "shop", labels: { [PART_OF_LABEL]: "shop" } };
    const hardened = { ...pod({ enableServiceLinks: false, automountServiceAccountToken: false }), metadata };
    expect(serviceEnvironment(hardened, services).has("KUBERNETES_SERVICE_HOST")).toBe(true);
  });

  it("contains only the API without service links, unless the namespace has a Service `kubernetes`", () => {
    const off = serviceEnvironment(pod({ enableServiceLinks: false }), services);
    expect([...off.keys()].every((name) => name.startsWith("KUBERNETES_"))).toBe(true);
    const own = service("shop", "kubernetes", "10.96.0.77", [{ port: 1 }]);
    for (const all of [
      [own, ...services],
      [...services, own],
    ]) {
      expect(serviceEnvironment(pod(), all).get("KUBERNETES_SERVICE_HOST")).toBe("10.96.0.77");
    }
  });
});
