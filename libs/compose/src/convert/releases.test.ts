import { HEALTH_PROBE, type Deployment, ROLLBACK_ON_ERRORS, STOP_SIGNAL } from "@trireme/api";
import { ON_SUCCESS, PROBE_PORTS, SERVE_UNREADY, START_SECONDS } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { type ImageInfo, convert } from "../index.ts";

const CHECKED = { healthcheck: { test: ["CMD", "check"], intervalMs: 7_000, startPeriodMs: 100_000 } };

/** Converts the service `web`. Each service is given as the content of a flow mapping. */
function web(keys: string, image: Partial<ImageInfo> = {}, other = "") {
  const text = `services:\n  web: {image: app, ${keys}}\n  other: {image: app, ${other}}\nvolumes: {data: {}}`;
  const info = {
    reference: "app",
    volumes: [],
    ports: [],
    user: "",
    healthcheck: undefined,
    architectures: [],
    ...image,
  };
  const { objects } = convert(projectOf(text, {}), { target: "trireme", images: new Map([["web", info]]) });
  const workload = objects.findLast(
    (one) => one.metadata.name === "web" && "spec" in one && one.kind !== "Service" && one.kind !== "Ingress",
  );
  const { kind, spec } = workload as Deployment;
  return { kind, spec, annotations: spec.template.metadata?.annotations ?? {}, ...spec.template.spec!.containers[0]! };
}

describe("readiness", () => {
  it("merges the image's check with the file's fields, and does not restart for it", () => {
    const { annotations, livenessProbe, readinessProbe } = web("healthcheck: {retries: 2}", CHECKED);
    expect(readinessProbe).toMatchObject({ exec: { command: ["check"] }, periodSeconds: 7, failureThreshold: 2 });
    expect(livenessProbe).toBeUndefined();
    expect(annotations).toMatchObject({ [START_SECONDS]: "114", [SERVE_UNREADY]: "true" });
  });

  it.each([
    ["healthcheck: {test: [CMD, own]}, ports: [80]", CHECKED, "own"],
    ["ports: [80], command: serve", CHECKED, "check"],
    ["command: work", CHECKED, undefined],
    ["restart: no", CHECKED, undefined],
    ["ports: [80], healthcheck: {disable: true}", CHECKED, 80],
    ["healthcheck: {test: [NONE]}", CHECKED, undefined],
    ["ports: [5000/udp, 81:80]", {}, 80],
    ["ports: [5000/udp]", {}, undefined],
    ["x-trireme: {host: a.example, port: 3000}", {}, 3000],
    ["ports: [80], x-trireme: {ready_port: 81}", {}, 81],
    ["ports: [80], x-trireme: {ready_port: none}", {}, undefined],
  ])("{%s}", (keys, image, expected) => {
    const { exec, tcpSocket } = web(keys, image).startupProbe ?? {};
    expect(exec?.command?.[0] ?? tcpSocket?.port).toBe(expected);
  });

  it("records the check of a site, and rejects a path that could leave it", () => {
    const check = (text: string) => web(`ports: [80], x-trireme: {site_check: ${text}}`).annotations[HEALTH_PROBE];
    expect(["/up", "404", "/login 401", "none"].map(check)).toEqual(["/up", "404", "/login 401", "false"]);
    expect(check("Bücher.test/A 401")).toBe("xn--bcher-kva.test/A 401");
    expect(() => check("/../exec")).toThrow("invalid value");
  });

  it("accepts any of several ports", () => {
    expect(web("ports: [9229, 3000]").annotations[`${PROBE_PORTS}web`]).toBe("9229,3000");
  });
});

it.each([
  ["a reader", "volumes: [data:/d:ro]", {}, "volumes: [data:/d]", "Deployment"],
  ["one of two writers", "volumes: [data:/d]", {}, "volumes: [data:/d]", "Deployment"],
  ["the only writer", "volumes: [data:/d]", {}, "volumes: [data:/d:ro]", "StatefulSet"],
  ["a writer beside a Job", "volumes: [data:/d]", {}, "volumes: [data:/d], restart: no", "StatefulSet"],
  ["a writer after a task", "volumes: [data:/d], depends_on: [other]", {}, "volumes: [data:/d]", "StatefulSet"],
  [
    "a writer after a server",
    "volumes: [data:/d], depends_on: [other]",
    {},
    "volumes: [data:/d], expose: [1]",
    "Deployment",
  ],
  ["the writer of its image's volume", "volumes: [data:/d]", { volumes: ["/d"] }, "volumes: [data:/d]", "StatefulSet"],
])("%s", (_, keys, image, other, kind) => expect(web(keys, image, other).kind).toBe(kind));

describe("the only writer of a volume", () => {
  const FIRST = "deploy: {update_config: {order: start-first}}";
  const MANY = "x-trireme: {writers: many}";

  it.each([FIRST, MANY])("starts first with %s", (key) => {
    expect(web(`expose: [80], volumes: [data:/d], ${key}`)).toMatchObject({
      kind: "Deployment",
      spec: { strategy: { rollingUpdate: { maxUnavailable: 0 } } },
    });
  });

  it("stops first if it is a database, with a warning, unless it has both keys", () => {
    const [warned, shared, both] = [FIRST, MANY, `${FIRST}, ${MANY}`].map((keys) =>
      convert(projectOf(`services: {db: {image: postgres, volumes: [data:/d], ${keys}}}\nvolumes: {data: {}}`), {
        target: "trireme",
      }),
    );
    expect([warned, shared, both].map((one) => one!.services[0]!.kind)).toEqual([
      "StatefulSet",
      "StatefulSet",
      "Deployment",
    ]);
    expect(warned!.warnings).toEqual([expect.stringContaining("db stops first despite start-first")]);
  });
});

it("removes no pod before its replacement is available", () => {
  expect(web("scale: 8").spec).toMatchObject({
    minReadySeconds: 6,
    strategy: { rollingUpdate: { maxUnavailable: 0 } },
  });
});

it.each([
  ["", "complete"],
  ["ports: [80]", "stop"],
  ["ports: [80], restart: on-failure", "stop"],
  ["restart: unless-stopped", undefined],
])("after exit code 0, {%s} does %s", (keys, expected) => {
  expect(web(keys, { ...CHECKED, ports: [{ port: 80, protocol: "TCP" }] }).annotations[`${ON_SUCCESS}web`]).toBe(
    expected,
  );
});

describe("workers", () => {
  const EXPOSED = { ports: [{ port: 3000, protocol: "TCP" }] };

  it.each([
    ["command: beat", {}, "", "Recreate"],
    ["command: beat", EXPOSED, "depends_on: [web]", "Recreate"],
    ["", EXPOSED, "", "RollingUpdate"],
    ["command: gunicorn -b 0.0.0.0:8000", {}, "", "RollingUpdate"],
    ["command: serve", {}, "environment: [API=http://web:81]", "RollingUpdate"],
    ["scale: 2", {}, "", "RollingUpdate"],
    ["deploy: {update_config: {order: start-first}}", {}, "", "RollingUpdate"],
  ])("the order of {%s} with the image %j beside {%s}", (keys, image, other, type) => {
    expect(web(keys, image, other).spec.strategy?.type).toBe(type);
  });

  it.each([
    ["SIGUSR1", "10"],
    ["winch", "28"],
    ["3", "3"],
    ["SIGRTMIN+3", "37"],
  ])("have the node send %s, also with init", (name, number) => {
    const { annotations, lifecycle } = web(`stop_signal: "${name}", init: true`);
    expect([annotations[`${STOP_SIGNAL}web`], lifecycle]).toEqual([number, undefined]);
  });

  it("reject an unknown signal", () => expect(() => web("stop_signal: SIGFOO")).toThrow('invalid value "SIGFOO"'));
});

it("marks the Ingresses for an automatic rollback, and reports that a published port has none", () => {
  const converted = (keys: string, isOn: boolean): string => {
    const text = `services: {web: {image: app, ports: [80], ${keys}}}\nx-trireme: {rollback_on_errors: ${isOn}}`;
    return JSON.stringify(convert(projectOf(text, {}), { target: "trireme" }));
  };
  expect(converted("x-trireme: {host: a.test}", true)).toContain(`"${ROLLBACK_ON_ERRORS}":"true"`);
  expect(converted("x-trireme: {host: a.test}", false)).not.toContain(ROLLBACK_ON_ERRORS);
  expect(converted("", true)).toContain("only requests for a host are counted");
});

it.each([
  ["", true],
  ["site_check: /orders", false],
])("warns that a migration prevents automatic rollbacks without a checked path: %s", (keys, warns) => {
  const text = `x-trireme: {rollback_on_errors: true}
services:
  migrate: {image: app}
  web:
    image: app
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-trireme: {host: a.test, port: 80, ${keys}}`;
  expect(JSON.stringify(convert(projectOf(text, {}), { target: "trireme" })).includes("if migrate runs")).toBe(warns);
});
