import type { KubeObject } from "@trireme/api";
import { NAME_LABEL, NGINX_PREFIX } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { objectOf } from "../testing/projects.ts";
import { conflicts, keepsOldPods } from "./deletions.ts";

describe("the deletions that follow a release", () => {
  const workload = (kind: string, name: string, mount?: "ro" | "rw"): KubeObject => {
    const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "data" } }];
    const containers = [{ volumeMounts: mount && [{ name: "v", readOnly: mount === "ro" }] }];
    return {
      apiVersion: "apps/v1",
      kind,
      metadata: { name },
      spec: { template: { spec: { containers, volumes } } },
    } as KubeObject;
  };
  const service = (name: string, type: string, port = 80): KubeObject =>
    ({ apiVersion: "v1", kind: "Service", metadata: { name }, spec: { type, ports: [{ port }] } }) as KubeObject;
  const ingress = (host: string, annotations = {}): KubeObject =>
    ({ kind: "Ingress", metadata: { name: host, annotations }, spec: { rules: [{ host }] } }) as KubeObject;
  const restricted = { [`${NGINX_PREFIX}whitelist-source-range`]: "10.0.0.0/8" };
  const onNode = ({ hostNetwork, hostPort }: { hostNetwork?: boolean; hostPort?: number }): KubeObject => {
    const containers = [{}, { ports: [{}, { hostPort }] }];
    return objectOf("Deployment", "c", { template: { spec: { hostNetwork, containers } } });
  };
  const entrance = (spec: object, port: number, nodePort?: number): KubeObject =>
    objectOf("Service", "a", { ...spec, ports: [{ port, nodePort }] });
  const policy = (name: string) => ({ kind: "NetworkPolicy", metadata: { name, labels: { [NAME_LABEL]: name } } });

  it.each([
    ["an unrelated service", workload("Deployment", "a"), workload("Deployment", "b"), true],
    ["a renamed database", workload("StatefulSet", "a", "rw"), workload("StatefulSet", "b", "rw"), false],
    ["a reader that becomes a Deployment", workload("StatefulSet", "a", "ro"), workload("Deployment", "a", "ro"), true],
    ["a service that gets a volume", workload("Deployment", "a"), workload("StatefulSet", "a", "rw"), false],
    ["a Job that becomes a Deployment", workload("Job", "a"), workload("Deployment", "a"), false],
    ["a Deployment that returns to a Job", workload("Deployment", "a"), workload("Job", "a"), false],
    ["a writer that stays", workload("StatefulSet", "a", "rw"), workload("StatefulSet", "b", "ro"), true],
    ["an autoscaler", objectOf("HorizontalPodAutoscaler", "a"), service("b", "ClusterIP"), false],
    ["a network", objectOf("NetworkPolicy", "a"), policy("b"), false],
    ["a config", objectOf("ConfigMap", "a"), onNode({ hostNetwork: true }), true],
    ["a port that a pod takes over", service("a", "NodePort"), onNode({ hostNetwork: true }), false],
    ["a port beside a pod", service("a", "LoadBalancer"), workload("Deployment", "b"), true],
    ["a pod whose port a Service takes over", onNode({ hostPort: 80 }), service("b", "LoadBalancer"), false],
    ["a pod with a port of its own", onNode({}), service("b", "LoadBalancer"), true],
    ["a pod on the node beside a name", onNode({ hostPort: 80 }), service("b", "ClusterIP"), true],
    ["a node port", entrance({ type: "NodePort" }, 1, 31_000), entrance({ type: "NodePort" }, 2, 31_000), false],
    ["a port of an address", entrance({ externalIPs: ["10.0.0.1"] }, 80), service("b", "LoadBalancer"), false],
    ["a name", service("a", "ClusterIP"), service("b", "LoadBalancer"), true],
    ["a published port", service("a", "LoadBalancer"), service("b", "LoadBalancer"), false],
    ["another published port", service("a", "LoadBalancer"), service("b", "LoadBalancer", 81), true],
    ["the port of the proxy", service("a", "LoadBalancer"), ingress("b.test"), false],
    ["a port beside a host", service("a", "LoadBalancer", 81), ingress("b.test"), true],
    ["a host", ingress("a.test"), ingress("a.test"), false],
    ["another host", ingress("a.test"), ingress("b.test"), true],
    ["an open host beside a restricted one", ingress("a.test"), ingress("b.test", restricted), false],
    ["the policy of another service", policy("a"), policy("b"), true],
    ["a policy that is replaced", policy("a"), policy("a"), false],
  ])("%s", (_, leaving, arriving, isLate) => expect(conflicts(leaving, arriving)).toBe(!isLate));
});

it.each([
  [2, 1, true],
  [2, 2, false],
  [2, "50%", true],
  [2, "99%", true],
  [2, "100%", false],
  [1, "25%", false],
  [undefined, "25%", true],
  [undefined, "100%", false],
])("%s replicas without a surge and with maxUnavailable %s keep old pods: %s", (replicas, maxUnavailable, expected) => {
  const strategy = { rollingUpdate: { maxSurge: 0, maxUnavailable } };
  expect(keepsOldPods(objectOf("Deployment", "web", { replicas, strategy }))).toBe(expected);
});
