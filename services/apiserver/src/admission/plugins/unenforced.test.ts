/** Goal: a write returns a warning if it uses a feature that Kubernetes enforces and Trireme does not. */
import type { KubeObject } from "@trireme/api";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../../testing/fixture.ts";
import { resourceForKind } from "@trireme/api";

let fixture: Fixture;
beforeAll(async () => {
  fixture = await startPipeline();
});
afterAll(() => fixture.stop());

async function write(object: object): Promise<readonly string[]> {
  const { apiVersion, kind, metadata } = object as KubeObject;
  const resource = resourceForKind(apiVersion!, kind!)!;
  const target = { resource, namespace: resource.namespaced ? "default" : undefined, name: metadata.name };
  const options = { type: "apply", body: object, fieldManager: "test", fieldValidation: "Strict" } as const;
  return (await fixture.pipeline.patch(ADMIN, target, options)).warnings;
}

const STORED = "stored, not enforced by this release";

describe("writes", () => {
  it("of an unenforced kind return a warning each time", async () => {
    const devices = (labels: object): object => {
      return { apiVersion: "resource.k8s.io/v1", kind: "DeviceClass", metadata: { name: "p", labels }, spec: {} };
    };
    const warning = `deviceclasses.resource.k8s.io: ${STORED}`;
    expect(await write(devices({}))).toEqual([warning]);
    expect(await write(devices({ a: "b" }))).toEqual([warning]);
  });

  it("of an unenforced field return a warning each time", async () => {
    const service = (address: string, port: number): object => {
      const spec = { type: "LoadBalancer", loadBalancerIP: address, ports: [{ port }] };
      return { apiVersion: "v1", kind: "Service", metadata: { name: "s" }, spec };
    };
    const warning = `spec.loadBalancerIP: ${STORED} (except for addresses in the setting services.load-balancer)`;
    expect(await write(service("192.0.2.1", 80))).toEqual([warning]);
    expect(await write(service("192.0.2.1", 81))).toEqual([warning]);
    expect(await write(service("192.0.2.2", 81))).toEqual([warning]);
  });

  it("of roles with constrained impersonation return a warning", async () => {
    const role = (verb: string): object => {
      const rules = [{ apiGroups: [""], resources: ["users"], verbs: [verb] }];
      return { apiVersion: "rbac.authorization.k8s.io/v1", kind: "Role", metadata: { name: "r" }, rules };
    };
    expect(await write(role("impersonate:user-info"))).toEqual([expect.stringContaining(`rules.verbs: ${STORED}`)]);
    expect(await write(role("impersonate"))).toEqual([]);
  });

  it("of a limit for bodies warn that it omits chunked ones", async () => {
    const ingress = (size: string): object => ({
      apiVersion: "networking.k8s.io/v1",
      kind: "Ingress",
      metadata: { name: "upload", annotations: { "nginx.ingress.kubernetes.io/proxy-body-size": size } },
      spec: { rules: [{ host: "upload.test" }] },
    });
    expect(await write(ingress("1m"))).toContainEqual(expect.stringContaining("chunked"));
    expect(await write(ingress("0"))).not.toContainEqual(expect.stringContaining("chunked"));
  });

  it("of pod templates return warnings for lists of containers and volumes", async () => {
    const container = {
      name: "c",
      image: "x:1",
      securityContext: { windowsOptions: { runAsUserName: "u" } },
    };
    const spec = {
      containers: [{ name: "d", image: "x:1" }, container],
      volumes: [{ name: "v", fc: { wwids: ["w"] } }],
    };
    const template = { metadata: { labels: { a: "b" } }, spec };
    const metadata = { name: "d" };
    const selector = { matchLabels: { a: "b" } };
    expect(await write({ apiVersion: "apps/v1", kind: "Deployment", metadata, spec: { selector, template } })).toEqual([
      `spec.template.spec.containers.securityContext.windowsOptions: ${STORED}`,
      `spec.template.spec.volumes.fc: ${STORED} (nodes do not support it, and the pod will not start)`,
    ]);
  });

  it("return warnings only for the values of a field that have no effect", async () => {
    const fields = async (restartPolicy: string, rollingUpdate: object, resources: object): Promise<string[]> => {
      const initContainers = [{ name: "i", image: "x:1", restartPolicy }];
      const template = {
        metadata: { labels: { a: "b" } },
        spec: { containers: [{ name: "c", image: "x:1" }], initContainers, resources },
      };
      const spec = { selector: { matchLabels: { a: "b" } }, template, updateStrategy: { rollingUpdate } };
      const warnings = await write({ apiVersion: "apps/v1", kind: "DaemonSet", metadata: { name: "d" }, spec });
      return warnings.map((warning) => warning.split(":")[0]!).toSorted();
    };
    expect(await fields("Always", {}, {})).toEqual([]);
    expect(await fields("Never", { maxSurge: 1, maxUnavailable: 0 }, { limits: { cpu: "1" } })).toEqual([
      "spec.template.spec.initContainers[0].restartPolicy",
      "spec.template.spec.resources",
    ]);
  });

  it("of mount options return a warning only for local folders", async () => {
    const of = (name: string, provisioner: string): Promise<readonly string[]> =>
      write({
        apiVersion: "storage.k8s.io/v1",
        kind: "StorageClass",
        metadata: { name },
        provisioner,
        mountOptions: ["ro"],
      });
    expect(await of("a", "trireme.dev/local-path")).toEqual([`mountOptions: ${STORED}`]);
    expect(await of("b", "disk.example.com")).toEqual([]);
  });

  it("set the default IngressClass", async () => {
    const annotations = { "ingressclass.kubernetes.io/is-default-class": "true" };
    const spec = { controller: "example.com/c" };
    const group = { apiVersion: "networking.k8s.io/v1" };
    expect(await write({ ...group, kind: "IngressClass", metadata: { name: "main", annotations }, spec })).toEqual([]);
    const defaultBackend = { service: { name: "s", port: { number: 80 } } };
    const ingress = { ...group, kind: "Ingress", metadata: { name: "i" }, spec: { defaultBackend } } as KubeObject;
    expect(await fixture.create(ingress)).toMatchObject({ spec: { ingressClassName: "main" } });
  });
});
