import * as api from "@trireme/api";
import { TriremeError } from "@trireme/base";
import * as contracts from "@trireme/contracts";
import { expect, it } from "vitest";
import { diagnose } from "./diagnose.ts";
import { gatherFacts } from "./facts.ts";

const ISSUER = "https://acme.example/directory";
const labels = { app: "web" };
const metadata = { name: "web", namespace: "shop", uid: "web" };
const deployment = { metadata, spec: { replicas: 0, template: { metadata: { labels } } } };
const service = { metadata, spec: { selector: labels, ports: [{ port: 80 }] } };
const slice = {
  metadata: { name: "web", labels: { "kubernetes.io/service-name": "web" } },
  ports: [{ port: 80 }],
  endpoints: [{ addresses: ["10.0.0.1"], conditions: { ready: true } }],
};
const ingress = {
  metadata: { ...metadata, uid: "ingress", annotations: { "kubernetes.io/tls-acme": "true" } },
  spec: {
    tls: [{ hosts: ["shop.example.com"], secretName: "web-tls" }],
    rules: [{ host: "shop.example.com", http: { paths: [{ backend: { service: { name: "web" } } }] } }],
  },
};
const failed = (cause: string) => ({
  involvedObject: { uid: "ingress" },
  related: { name: "web-tls" },
  reason: "CertificateFailed",
  message: `failed to obtain a certificate for Secret web-tls: ${cause}; next attempt in 1 minutes`,
  lastTimestamp: "2026-01-02T00:00:00Z",
});
const unreachable = { ...failed("acme.example: getaddrinfo ENOTFOUND acme.example"), action: "CallIssuer" };
const secretFrom = (creationTimestamp: string) => ({ metadata: { name: "web-tls", creationTimestamp } });

async function why({ issuer = ISSUER, events = [] as object[], secrets = [] as object[], isTenant = false }) {
  const lists = new Map<unknown, object[]>([
    [api.INGRESSES, [ingress]],
    [api.SERVICES, [service]],
    [api.ENDPOINTSLICES, [slice]],
    [api.EVENTS, events],
    [api.SECRETS, secrets],
    [api.CONFIGMAPS, [{ metadata: contracts.SETTINGS_CONFIGMAP, data: { "ingress.acme-directory": issuer } }]],
  ]);
  const list = async (resource: unknown, _?: string, options?: object): Promise<api.KubeObject[]> => {
    if (resource === api.SECRETS) expect(options).toEqual({ fieldSelector: "metadata.name=web-tls" });
    if (isTenant && (resource === api.SECRETS || resource === api.CONFIGMAPS))
      throw new TriremeError("Forbidden", "no");
    return (lists.get(resource) ?? []) as api.KubeObject[];
  };
  const facts = await gatherFacts(list, "shop", 0);
  return { workload: diagnose(facts, api.DEPLOYMENTS, deployment), route: diagnose(facts, api.INGRESSES, ingress) };
}

it("names the missing certificate and its cause, for the Ingress and its workload", async () => {
  const { workload, route } = await why({ events: [unreachable] });
  expect(route).toMatchObject({ message: "has no certificate for shop.example.com", details: [unreachable.message] });
  expect(route.fixes[0]?.command).toBe(`curl ${ISSUER}`);
  expect(workload).toMatchObject({ healthy: false, causes: [route] });
});

it("points at DNS and port 80 after a failed challenge", async () => {
  const { route } = await why({ events: [failed("no valid A records found for shop.example.com")] });
  expect(route.fixes).toMatchObject([{ command: expect.stringContaining("http://shop.example.com/") }]);
});

it("reports a missing certificate without an event", async () => {
  expect((await why({})).route.message).toBe("has no certificate for shop.example.com yet");
});

it("reports a failed renewal, but not a failure that precedes the Secret", async () => {
  const events = [unreachable];
  expect((await why({ events, secrets: [secretFrom("2026-01-01T00:00:00Z")] })).route.message).toContain("renew");
  expect((await why({ events, secrets: [secretFrom("2026-01-03T00:00:00Z")] })).workload.healthy).toBe(true);
});

it("accepts the default certificate in a cluster without an issuer", async () => {
  const { workload, route } = await why({ issuer: "" });
  expect(workload.healthy).toBe(true);
  expect(route).toMatchObject({ healthy: true, details: [expect.stringContaining("no ACME issuer")] });
});

it("uses only events if the caller may not read Secrets and settings", async () => {
  expect((await why({ isTenant: true })).workload.healthy).toBe(true);
  expect((await why({ isTenant: true, events: [unreachable] })).workload.healthy).toBe(false);
});
