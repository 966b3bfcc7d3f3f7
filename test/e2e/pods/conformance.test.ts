/**
 * Goal: pods behave as Kubernetes' conformance tests require in cases that no other file covers.
 * Method: a few pods with many containers start at once. Their scripts
 * print what they find.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  applyText,
  ensureCluster,
  freshNamespace,
  getJson,
  isReady,
  kubectl,
  leaveNamespace,
} from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "conformance";
const IMAGE = "trireme.local/hello:1";
const FOREVER = "trap 'exit 0' TERM; sleep 1000 & wait";

const sh = (name: string, script: string, more: object = {}): Any => ({
  name,
  image: IMAGE,
  command: ["sh", "-c", script],
  ...more,
});

function pod(name: string, spec: Any, metadata: object = {}): Any {
  const rest = { terminationGracePeriodSeconds: 0, ...spec };
  return { apiVersion: "v1", kind: "Pod", metadata: { name, namespace: NS, ...metadata }, spec: rest };
}

const CAN_MOUNT = "mkdir /m; mount -t tmpfs none /m 2>/dev/null && echo mounted || echo refused";
const CAN_WRITE = "touch /x 2>/dev/null && echo written || echo refused";
const NO_NEW_PRIVILEGES = "grep NoNewPrivs /proc/self/status | tr -d '\\t'";
/** Test cases: container name, container settings, script and expected output. */
const CONTAINERS: [string, object, string, string][] = [
  ["user", { securityContext: { runAsUser: 65_534 } }, "id -u", "65534"],
  ["group", { securityContext: { runAsUser: 1001, runAsGroup: 2002 } }, "echo $(id -u) $(id -g)", "1001 2002"],
  ["privileged", { securityContext: { privileged: true } }, CAN_MOUNT, "mounted"],
  ["unprivileged", { securityContext: { privileged: false } }, CAN_MOUNT, "refused"],
  ["read-only", { securityContext: { readOnlyRootFilesystem: true } }, CAN_WRITE, "refused"],
  ["writable", { securityContext: { readOnlyRootFilesystem: false } }, CAN_WRITE, "written"],
  ["escalation", { securityContext: { allowPrivilegeEscalation: true } }, NO_NEW_PRIVILEGES, "NoNewPrivs:0"],
  ["no-escalation", { securityContext: { allowPrivilegeEscalation: false } }, NO_NEW_PRIVILEGES, "NoNewPrivs:1"],
  ["sysctl", {}, "cat /proc/sys/kernel/shm_rmid_forced", "1"],
  [
    "env",
    {
      env: [
        { name: "UID", valueFrom: { fieldRef: { fieldPath: "metadata.uid" } } },
        { name: "FIRST", value: "one" },
        { name: "BOTH", value: "$(FIRST);two" },
      ],
      envFrom: [{ configMapRef: { name: "files" } }, { prefix: "secret_", secretRef: { name: "files" } }],
      command: ["sh", "-c", 'echo "$0" "$1" "$BOTH" "$data" "$secret_data" ${#UID}', "$(FIRST)"],
      args: ["$(BOTH)"],
    },
    "",
    "one one;two one;two text text 36",
  ],
  [
    "message",
    { terminationMessagePath: "/dev/custom-log", securityContext: { runAsUser: 1000 } },
    "printf DONE >/dev/custom-log",
    "",
  ],
  [
    "both-messages",
    { terminationMessagePolicy: "FallbackToLogsOnError" },
    "printf FILE >/dev/termination-log; echo log",
    "log",
  ],
];

const get = (kind: string, name: string): Promise<Any> => getJson(kind, name, "-n", NS);
const inPod = (name: string, ...command: string[]): Promise<string> =>
  kubectl("exec", "-n", NS, name, "--", ...command);
const probe = (handler: object): object => ({ ...handler, periodSeconds: 1, timeoutSeconds: 30, failureThreshold: 1 });
const succeeds = { exec: { command: ["true"] } };
const fails = { exec: { command: ["false"] } };
const SERVED = { httpGet: { path: "/healthz", port: 8080 } };
/** Delays liveness probes until the server listens. */
const startupProbe = { ...probe(SERVED), failureThreshold: 90 };
const volumes = [{ name: "v", emptyDir: {} }];
const volumeMounts = [{ name: "v", mountPath: "/v" }];
/** Script that fails on its first run in a pod and succeeds afterwards. */
const SECOND_TIME = "test -e /v/once && exit 0; touch /v/once; exit 1";
const stays = (name: string, more: object = {}): Any => sh(name, FOREVER, more);

const PODS: Any[] = [
  pod("containers", {
    restartPolicy: "Never",
    securityContext: { sysctls: [{ name: "kernel.shm_rmid_forced", value: "1" }] },
    containers: CONTAINERS.map(([name, change, script]) => sh(name, script, change)),
  }),
  // `args` are appended to the image's entrypoint.
  pod("server", { containers: [{ name: "c", image: IMAGE, args: ["a", "b c"] }] }),
  pod("healthy", {
    containers: [
      {
        name: "c",
        image: IMAGE,
        startupProbe,
        livenessProbe: probe(SERVED),
        readinessProbe: { ...SERVED, initialDelaySeconds: 5 },
      },
      stays("tcp", { startupProbe, livenessProbe: probe({ tcpSocket: { port: 8080 } }) }),
      stays("exec", { livenessProbe: probe(succeeds) }),
    ],
  }),
  pod("unready", { containers: [stays("c", { readinessProbe: probe(fails) })] }),
  pod("second-time", { restartPolicy: "OnFailure", volumes, containers: [sh("c", SECOND_TIME, { volumeMounts })] }),
  pod("init-never", { restartPolicy: "Never", initContainers: [sh("i", "exit 1")], containers: [stays("c")] }),
  pod("init-always", { initContainers: [sh("i", "exit 1")], containers: [stays("c")] }),
  pod("deadline", { activeDeadlineSeconds: 1000, containers: [stays("c")] }),
  pod("subpath", {
    volumes,
    containers: [
      stays("c", {
        env: [{ name: "PART", valueFrom: { fieldRef: { fieldPath: "metadata.annotations['part']" } } }],
        volumeMounts: [...volumeMounts, { name: "v", mountPath: "/part", subPathExpr: "$(PART)/x" }],
      }),
    ],
  }),
  {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { name: "retries", namespace: NS },
    spec: {
      completions: 2,
      template: { spec: { restartPolicy: "OnFailure", volumes, containers: [sh("c", SECOND_TIME, { volumeMounts })] } },
    },
  },
];

async function phase(name: string, wanted: string): Promise<Any> {
  return eventually(`${name} is ${wanted}`, async () => {
    const now = await get("pod", name);
    expectThat(now.status.phase === wanted, JSON.stringify(now.status));
    return now;
  });
}

describe("a pod", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
    await kubectl("create", "configmap", "files", "-n", NS, "--from-literal=data=text");
    await kubectl("create", "secret", "generic", "files", "-n", NS, "--from-literal=data=text");
    await applyText(PODS.map((one) => JSON.stringify(one)).join("\n---\n"));
  });
  afterAll(async () => {
    await leaveNamespace(NS);
  });

  it("starts once its subpath can be expanded", async () => {
    await eventually("the reason why it does not start", async () => {
      const { state } = (await get("pod", "subpath")).status.containerStatuses[0];
      expect(state.waiting?.reason).toBe("CreateContainerConfigError");
    });
    await kubectl("annotate", "pod", "subpath", "-n", NS, "part=a");
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/subpath", "--timeout=90s");
    expect(await inPod("subpath", "sh", "-c", "echo text >/part/file; cat /v/a/x/file")).toBe("text\n");
  });

  it("runs its containers with their users, rights, environment and arguments", async () => {
    const { status } = await phase("containers", "Succeeded");
    const output = await Promise.all(CONTAINERS.map(([name]) => kubectl("logs", "-n", NS, "containers", "-c", name)));
    expect(CONTAINERS.map(([name], i) => `${name}: ${output[i]!.trimEnd()}`)).toEqual(
      CONTAINERS.map(([name, , , expected]) => `${name}: ${expected}`),
    );
    const messageOf = (name: string): string =>
      status.containerStatuses.find((one: Any) => one.name === name).state.terminated.message;
    expect([messageOf("message"), messageOf("both-messages")]).toEqual(["DONE", "FILE"]);
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/server", "--timeout=60s");
    expect((await inPod("server", "cat", "/proc/1/cmdline")).split("\0")).toEqual([
      "/bin/sh",
      "/bin/hello",
      "a",
      "b c",
      "",
    ]);
  });

  it("calls HTTP and exec hooks after the start and before the end", async () => {
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/server", "--timeout=60s");
    const host = (await get("pod", "server")).status.podIP;
    const httpGet = (file: string): object => ({ httpGet: { host, port: 8080, path: `/cgi-bin/fail?${file}` } });
    const request = ["wget", "-qO-", `http://${host}:8080/cgi-bin/fail?livez`];
    const left = async (): Promise<string> => (await inPod("server", "ls", "/www")).trim().split(/\s+/).join(" ");
    const containers = [
      stays("http", { lifecycle: { postStart: httpGet("healthz"), preStop: httpGet("readyz") } }),
      stays("exec", { lifecycle: { preStop: { exec: { command: request } } } }),
    ];
    await applyText(JSON.stringify(pod("hooked", { containers, terminationGracePeriodSeconds: 10 })));
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/hooked", "--timeout=60s");
    expect(await left()).toBe("cgi-bin index.html livez readyz");
    await kubectl("delete", "pod", "hooked", "-n", NS, "--timeout=90s");
    expect(await left()).toBe("cgi-bin index.html");
  });

  it("is evicted for one of higher priority that needs its place", async () => {
    const [{ metadata, status }] = (await getJson("nodes")).items;
    const { cpu } = status.allocatable;
    const millis = cpu.endsWith("m") ? Number(cpu.slice(0, -1)) : Number(cpu) * 1000;
    const large = (name: string, spec: object): Any => {
      const resources = { requests: { cpu: `${Math.floor(millis * 0.6)}m` } };
      const nodeSelector = { "kubernetes.io/hostname": metadata.name };
      return pod(name, { nodeSelector, containers: [stays("c", { resources })], ...spec });
    };
    await applyText(JSON.stringify(large("unimportant", {})));
    await phase("unimportant", "Running");
    await applyText(JSON.stringify(large("critical", { priorityClassName: "system-cluster-critical" })));
    await phase("critical", "Running");
    expect(await kubectl("get", "pods", "unimportant", "-n", NS, "--ignore-not-found")).toBe("");
    await eventually("the event exists", async () => {
      expect(await kubectl("events", "-n", NS, "--for", "pod/unimportant")).toContain("Preempted by pod");
    });
  });

  it("fails at a deadline that was set while it runs", async () => {
    await phase("deadline", "Running");
    await kubectl("patch", "pod", "deadline", "-n", NS, "-p", '{"spec":{"activeDeadlineSeconds":1}}');
    expect((await phase("deadline", "Failed")).status.reason).toBe("DeadlineExceeded");
  });

  it("is restarted as its policy requires, and starts no containers after a failed init container", async () => {
    const { status } = await phase("second-time", "Succeeded");
    expect(status.containerStatuses[0]).toMatchObject({ restartCount: 1, state: { terminated: { exitCode: 0 } } });
    expect((await phase("init-never", "Failed")).status).toMatchObject({
      initContainerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 1 } } }],
      containerStatuses: [{ started: false, state: { waiting: { reason: "PodInitializing" } } }],
    });
    const always = await eventually("the init container is restarted", async () => {
      const now = await get("pod", "init-always");
      expectThat(now.status.initContainerStatuses[0].restartCount >= 2, JSON.stringify(now.status));
      return now;
    });
    expect(always.status).toMatchObject({ phase: "Pending", containerStatuses: [{ state: { waiting: {} } }] });
    await kubectl("wait", "-n", NS, "--for=condition=Complete", "job/retries", "--timeout=60s");
    const { items } = await getJson("pods", "-n", NS, "-l", "job-name=retries");
    expect(items.map((one: Any) => one.status.containerStatuses[0].restartCount)).toEqual([1, 1]);
  });

  it("is ready after the initial delay, never with a failing probe, and not restarted while its probes succeed", async () => {
    await kubectl("wait", "-n", NS, "--for=condition=Ready", "pod/healthy", "--timeout=60s");
    const healthy = await get("pod", "healthy");
    const since = Date.parse(healthy.status.conditions.find((one: Any) => one.type === "Ready").lastTransitionTime);
    const started = Date.parse(healthy.status.containerStatuses[0].state.running.startedAt);
    expect(since - started).toBeGreaterThanOrEqual(4_000);
    const unready = await phase("unready", "Running");
    expect(isReady(unready)).toBe(false);
    for (const { status } of [healthy, unready]) {
      expect(status.containerStatuses.map((one: Any) => one.restartCount)).toEqual(
        status.containerStatuses.map(() => 0),
      );
    }
  });
});
