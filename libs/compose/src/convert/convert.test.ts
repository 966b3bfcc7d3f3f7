import type { Deployment } from "@trireme/api";
import { ALL_PORTS, DEPENDS_ON, DNS_ALIASES } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type ConvertOptions, convert } from "../index.ts";

const DEFINITIONS =
  "volumes: {data: {x-trireme: {size: 2g}}}\nnetworks: {back: {internal: true}}\nsecrets: {pw: {file: pw}}";

/** Converts services, each given as the content of a flow mapping. */
function converted(services: Record<string, string>, target: ConvertOptions["target"] = "trireme", files = {}) {
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: app, ${keys}}`);
  const result = convert(projectOf(["services:", ...lines, DEFINITIONS].join("\n"), files), { target });
  const find = (kind: string, name = "web") =>
    result.objects.find((one) => one.kind === kind && one.metadata.name.startsWith(name));
  const { kind } = result.services.find(({ name }) => name === "web")!;
  const { template } = (find(kind) as Deployment).spec;
  return { ...result, find, kind, template, pod: template.spec!, container: template.spec!.containers[0]! };
}

describe("workloads", () => {
  it.each([
    ["", "Deployment"],
    ["volumes: [data:/d]", "StatefulSet"],
    ["volumes: [data:/d], scale: 2", "Deployment"],
    ["restart: no", "Job"],
    ["restart: on-failure", "Deployment"],
    ["restart: on-failure, ports: [80]", "Deployment"],
    ["deploy: {mode: global}", "DaemonSet"],
    ["x-trireme: {kind: Job}", "Job"],
  ])("{%s} becomes a %s", (web, kind) => expect(converted({ web }).kind).toBe(kind));

  it.each([
    [`command: a "b c"d '' e\\ f`, { args: ["a", "b cd", "", "e f"] }],
    ['command: a "b\\n" $$(c | d)', { args: ["a", "b\n", "$$(c | d)"] }],
    ["command: a && b", { args: ["a"] }],
    ["command: [$$(A), $$$$, $$A]", { args: ["$$(A)", "$$$", "$A"] }],
    ["entrypoint: [], command: a", { command: ["a"] }],
    ["environment: [B=$$(A), A=, UNSET]", { env: [{ name: "A" }, { name: "B", value: "$$(A)" }] }],
    [
      "cpus: 0.5, mem_limit: 1.5g",
      { resources: { limits: { cpu: "500m", memory: "1536Mi" }, requests: { cpu: "0", memory: "0" } } },
    ],
    ["user: 1000:root", { securityContext: { runAsUser: 1000, runAsGroup: 0 } }],
    [
      "healthcheck: {test: ok, interval: 1m, retries: 2}, x-trireme: {restart_unhealthy: true}",
      {
        startupProbe: { periodSeconds: 5, failureThreshold: 1_000_000 },
        livenessProbe: { exec: { command: ["/bin/sh", "-c", "ok"] }, periodSeconds: 60, failureThreshold: 2 },
      },
    ],
  ])("converts %s", (web, expected) => expect(converted({ web }).container).toMatchObject(expected));

  it("leaves the number of replicas to the autoscaler", () => {
    const { container, find } = converted({ web: "scale: 2, x-trireme: {autoscale: {max: 5, cpu: 60%}}" });
    expect(find("Deployment")).not.toHaveProperty("spec.replicas");
    expect(find("HorizontalPodAutoscaler")).toMatchObject({ spec: { minReplicas: 2, maxReplicas: 5 } });
    expect(container.resources).toEqual({ requests: { cpu: "100m" } });
  });

  it("says why a maximum is too low", () => {
    expect(() => converted({ web: "scale: 5, x-trireme: {autoscale: {max: 3}}" })).toThrow("at least 5 replicas");
  });

  it("scales by the requests that arrive", () => {
    const autoscale = "autoscale: {max: 5, requests_per_second: 50}";
    const { container, find } = converted({ web: `x-trireme: {host: a.test, port: 80, ${autoscale}}` });
    const object = {
      describedObject: { kind: "Service", name: "web" },
      metric: { name: "requests-per-second" },
      target: { type: "AverageValue", averageValue: "50" },
    };
    expect(find("HorizontalPodAutoscaler")).toMatchObject({ spec: { metrics: [{ type: "Object", object }] } });
    expect(container.resources).toBeUndefined();
  });

  it("scales by open requests, also without a host name", () => {
    const { find } = converted({ web: "expose: [80], x-trireme: {autoscale: {max: 5, concurrent_requests: 4}}" });
    const object = { describedObject: { name: "web" }, metric: { name: "concurrent-requests" } };
    const metrics = [{ object: { ...object, target: { averageValue: "4" } } }];
    expect(find("HorizontalPodAutoscaler")).toMatchObject({ spec: { metrics } });
  });

  it.each([".env", "pw", "conf/a"])("keeps the content of %s out of the template, which changes with it", (file) => {
    const web = "environment: [DB_PASSWORD], secrets: [pw], volumes: [./conf:/conf:ro]";
    const files = { ".env": "DB_PASSWORD=a", pw: "a", "conf/a": "a" };
    const { template } = converted({ web }, "trireme", { ...files, [file]: "DB_PASSWORD=hunter2" });
    expect(template).not.toEqual(converted({ web }, "trireme", files).template);
    expect(JSON.stringify(template)).not.toContain("hunter2");
  });

  it("does not depend on the order of services and variables", () => {
    const a = { web: "environment: [A=1, B=2]", db: "" };
    const b = { db: "", web: "environment: {B: 2, A: 1}" };
    expect(JSON.stringify(converted(a).objects)).toBe(JSON.stringify(converted(b).objects));
  });

  it("waits for dependencies in init containers only on other clusters", () => {
    const services = { web: "depends_on: {task: {condition: service_completed_successfully}}", task: "" };
    const native = converted(services);
    const portable = converted(services, "kubernetes");
    expect(native.template.metadata?.annotations).toMatchObject({ [DEPENDS_ON]: "task=completed" });
    expect(native.pod.initContainers).toBeUndefined();
    expect(portable.pod).toMatchObject({
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      initContainers: [{ args: ["wait", "job/task", "--for=condition=Complete", "--timeout=24h"] }],
    });
  });

  it("rejects objects that the API would reject, and names that collide", () => {
    expect(() => converted({ web: "mem_limit: 1m, mem_reservation: 2m" })).toThrow('Deployment "web" is invalid');
    expect(() => converted({ web: "", a_b: "", "a-b": "" })).toThrow('also needs a Service named "a-b"');
  });
});

describe("network", () => {
  it("makes undeclared ports and invalid names reachable", () => {
    const services = { My_db: "", web: "environment: [DB=my_db, DB_HOST=my_db, URL=pg://my_db@my_db/my_db]" };
    expect(converted(services).find("Service", "my-db")?.metadata.annotations).toEqual({
      [ALL_PORTS]: "true",
      [DNS_ALIASES]: "my_db",
    });
    const { container, find } = converted(services, "kubernetes");
    expect(find("Service", "my-db")).toMatchObject({ spec: { clusterIP: "None", publishNotReadyAddresses: true } });
    expect(container.env?.map(({ value }) => value)).toEqual(["my_db", "my-db", "pg://my_db@my-db/my_db"]);
  });

  it("lists the ports that other services use", () => {
    const { find } = converted(
      { mail: "expose: [80]", web: "command: mail:110, environment: [A_HOST=mail, A_PORT=25]" },
      "kubernetes",
    );
    expect(find("Service", "mail")).toMatchObject({ spec: { ports: [{ port: 80 }, { port: 25 }, { port: 110 }] } });
  });

  it.each([
    ["local", "LoadBalancer"],
    ["trireme", "ClusterIP"],
    ["kubernetes", "ClusterIP"],
  ] as const)("keeps loopback ports apart from public ones: %s", (target, type) => {
    const { find } = converted({ web: "ports: [81:1, 127.0.0.1:82:2, 10.0.0.1:83:3]" }, target);
    expect(find("Service", "web-published")).toMatchObject({ spec: { ports: [{ port: 81 }] } });
    expect(find("Service", "web-loopback")).toMatchObject({ spec: { type, ports: [{ port: 82 }] } });
  });

  it("serves a host with HTTPS", () => {
    expect(converted({ web: "expose: [81], x-trireme: {host: a.example/api}" }).find("Ingress")).toMatchObject({
      metadata: { annotations: { "kubernetes.io/tls-acme": "true" } },
      spec: {
        tls: [{ hosts: ["a.example"] }],
        rules: [{ http: { paths: [{ path: "/api", backend: { service: { port: { number: 81 } } } }] } }],
      },
    });
  });
});

describe("volumes", () => {
  it("fills a shared volume from the image and keeps its users on one node", () => {
    const { find, pod } = converted({ web: "user: 7, volumes: [data:/a]", job: "volumes: [data:/b]" }, "kubernetes");
    expect(find("PersistentVolumeClaim", "data")).toHaveProperty("spec.resources.requests.storage", "2Gi");
    expect(pod.initContainers?.[1]).toMatchObject({ image: "app", args: ["/a", "/.compose/volumes/data", "7:0", ""] });
    expect(pod.affinity).toHaveProperty("podAffinity");
  });

  it.each([
    ["./conf/run:/run.sh:ro", { configMap: { items: [{ path: "run", mode: 0o755 }] } }],
    ["./conf:/c:ro", { configMap: { items: [{ path: "run" }, { path: "sub/a b" }] } }],
    ["./conf:/data", { persistentVolumeClaim: {} }],
    ["./missing:/m", { persistentVolumeClaim: {} }],
  ])("mounts %s", (mount, expected) => {
    const { container, pod } = converted({ web: `volumes: [${mount}]` }, "trireme", {
      "conf/run": "#!",
      "conf/sub/a b": "\0",
    });
    expect(pod.volumes?.find(({ name }) => name === container.volumeMounts?.[0]?.name)).toMatchObject(expected);
  });

  it("reports files that are too large for an object or for client-side apply", () => {
    const { report, warnings } = converted({ web: "volumes: [./a:/a, ./b:/b:ro]" }, "kubernetes", {
      "a/x": "x".repeat(2 ** 20 + 1),
      b: "x".repeat(2 ** 18),
    });
    expect(report.filter(({ key }) => key === "volumes")).toMatchObject([
      { outcome: "ignored" },
      { outcome: "adapted" },
    ]);
    expect(warnings).toEqual([expect.stringContaining("--server-side")]);
  });
});
