import type { Service } from "@trireme/api";
import { expect, it } from "vitest";
import { publishedPorts } from "./published-ports.ts";

const service = (spec: object, ingress: object[] = [{ ip: "192.0.2.2" }]): Service =>
  ({ metadata: { name: "s" }, spec, status: { loadBalancer: { ingress } } }) as Service;

it("publishes node ports and the ports of external addresses, but no port of the cluster itself", () => {
  const { listeners, published } = publishedPorts([
    service({ type: "ClusterIP", ports: [{ port: 5432 }] }),
    service({ type: "NodePort", ports: [{ port: 81, nodePort: 30_081, protocol: "UDP" }] }),
    service({ type: "LoadBalancer", healthCheckNodePort: 30_001, ports: [{ port: 443 }, { port: 2379 }] }),
    service({ externalIPs: ["192.0.2.1"], ports: [{ port: 443 }, { port: 80 }] }),
  ]);
  expect(published.map(({ port, protocol }) => `${port}/${protocol}`)).toEqual(["80/tcp", "443/tcp", "30081/udp"]);
  expect(listeners).toEqual([{ protocol: "tcp", port: 30_001 }]);
});

it("publishes only the allocated ports of a load balancer", () => {
  const { published } = publishedPorts([
    service({ type: "LoadBalancer", loadBalancerClass: "example.com/none", ports: [{ port: 5432 }] }, []),
    service({ type: "LoadBalancer", ports: [{ port: 81 }, { port: 82 }] }, [
      { ports: [{ port: 81, protocol: "TCP" }] },
    ]),
  ]);
  expect(published).toEqual([{ protocol: "tcp", port: 81 }]);
});

it.each([false, true])("opens the health check of the ingress proxies only with their node ports: %s", (allocates) => {
  const spec = { type: "LoadBalancer", healthCheckNodePort: 32_000, allocateLoadBalancerNodePorts: allocates };
  const { listeners } = publishedPorts([{ metadata: { namespace: "kube-system", name: "ingress" }, spec } as Service]);
  expect(listeners).toHaveLength(allocates ? 1 : 0);
});
