/**
 * Goal: a user with `edit` in one namespace cannot become root on a node, and a pod cannot exhaust its node. Method:
 * all ways to write a pod are tried as a tenant, in a namespace that enforces `baseline` and in one that enforces
 * `restricted`; then the limits are checked inside allowed pods.
 */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import {
  type Any,
  adminCredentials,
  applyText,
  cgroupOf,
  containerTask,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const BASELINE = "baseline66";
const RESTRICTED = "restricted66";
const TENANT = "eve66";
const IMAGE = "trireme.local/hello:1";
const HARDENED = {
  allowPrivilegeEscalation: false,
  runAsNonRoot: true,
  runAsUser: 1000,
  capabilities: { drop: ["ALL"] },
  seccompProfile: { type: "RuntimeDefault" },
};

let admin: Awaited<ReturnType<typeof adminCredentials>>;

beforeAll(async () => {
  await ensureCluster();
  admin = await adminCredentials();
  for (const [namespace, level] of [
    [BASELINE, "baseline"],
    [RESTRICTED, "restricted"],
  ] as const) {
    await freshNamespace(namespace);
    await kubectl("label", "namespace", namespace, `pod-security.kubernetes.io/enforce=${level}`);
    await kubectl("create", "rolebinding", "edit", "-n", namespace, "--clusterrole=edit", `--user=${TENANT}`);
  }
});
afterAll(async () => {
  await settings({ "pods.pids-limit": null });
  await Promise.all([BASELINE, RESTRICTED].map(leaveNamespace));
});

const settings = (data: Record<string, string | null>): Promise<string> =>
  kubectl(
    "patch",
    "configmap",
    "trireme-settings",
    "-n",
    "kube-system",
    "--type=merge",
    "-p",
    JSON.stringify({ data }),
  );

/** Sends a request as the tenant. */
function asTenant(method: string, path: string, body: object, type = "application/json"): Promise<Any> {
  const { server, ...identity } = admin;
  const headers = { "impersonate-user": TENANT, "content-type": type };
  return apiRequest(server, identity, { method, path, body, headers });
}

const pods = (namespace: string, rest = ""): string => `/api/v1/namespaces/${namespace}/pods${rest}`;

/** Returns an idle pod that satisfies the `restricted` level, with the given overrides applied. */
function pod(name: string, spec: object = {}, container: object = {}): Any {
  const command = ["busybox", "sh", "-c", "trap 'exit 0' TERM; busybox sleep 1000 & wait"];
  const containers = [{ name: "c", image: IMAGE, command, securityContext: HARDENED, ...container }];
  const metadata = { name };
  return { apiVersion: "v1", kind: "Pod", metadata, spec: { terminationGracePeriodSeconds: 0, containers, ...spec } };
}

const secured = (context: object): object => ({ securityContext: { ...HARDENED, ...context } });
const bad = { name: "b", image: IMAGE, securityContext: { privileged: true } };

/** Settings that would give access to the node. */
const ATTACKS: Readonly<Record<string, Any>> = {
  "a privileged container": pod("p", {}, { securityContext: { privileged: true } }),
  "a privileged init container": pod("p", { initContainers: [bad] }),
  "the node's files": pod("p", { volumes: [{ name: "v", hostPath: { path: "/" } }] }),
  "the node's network": pod("p", { hostNetwork: true }),
  "the node's processes": pod("p", { hostPID: true }),
  "the node's memory": pod("p", { hostIPC: true }),
  "a port of the node": pod("p", {}, { ports: [{ containerPort: 80, hostPort: 80 }] }),
  "a capability": pod("p", {}, { securityContext: { capabilities: { add: ["SYS_ADMIN"] } } }),
  "a capability by its other name": pod("p", {}, { securityContext: { capabilities: { add: ["CAP_SYS_PTRACE"] } } }),
  "all capabilities": pod("p", {}, { securityContext: { capabilities: { add: ["ALL"] } } }),
  "no seccomp": pod("p", {}, secured({ seccompProfile: { type: "Unconfined" } })),
  "no seccomp for the pod": pod("p", { securityContext: { seccompProfile: { type: "Unconfined" } } }),
  "no AppArmor": pod("p", {}, secured({ appArmorProfile: { type: "Unconfined" } })),
  "an SELinux type": pod("p", { securityContext: { seLinuxOptions: { type: "spc_t" } } }),
  "a sysctl": pod("p", { securityContext: { sysctls: [{ name: "kernel.msgmax", value: "1" }] } }),
  "a probe of the node": pod("p", {}, { livenessProbe: { tcpSocket: { port: 10250, host: "127.0.0.1" } } }),
  "a chosen node": pod("p", { nodeName: "node1", hostPID: true }),
};

/** Settings that only the restricted level forbids. */
const CARELESS: Readonly<Record<string, Any>> = {
  root: pod("p", {}, secured({ runAsUser: 0, runAsNonRoot: false })),
  "a set-user-ID program": pod("p", {}, secured({ allowPrivilegeEscalation: true })),
  "default capabilities": pod("p", {}, secured({ capabilities: {} })),
  "a plain pod": pod("p", {}, { securityContext: {} }),
};

describe("a tenant with the role edit", () => {
  it.each([
    [BASELINE, "baseline", ATTACKS],
    [RESTRICTED, "restricted", { ...ATTACKS, ...CARELESS }],
  ])("gets no pod in %s that could reach the node", async (namespace, level, attacks) => {
    for (const [what, body] of Object.entries(attacks)) {
      const made = await asTenant("POST", pods(namespace), body);
      expect(`${what}: ${made.status} ${made.body.message}`).toContain(
        `${what}: 403 pods "p" is forbidden: violates PodSecurity "${level}:latest": `,
      );
      const applied = await asTenant(
        "PATCH",
        pods(namespace, "/p?fieldManager=t"),
        body,
        "application/apply-patch+yaml",
      );
      expect(`${what}: ${applied.status}`).toBe(`${what}: 403`);
    }
    expect((await getJson("pods", "-n", namespace)).items).toEqual([]);
  });

  it("cannot change the level, cluster-wide settings, or a pod's node or status", async () => {
    const label = { metadata: { labels: { "pod-security.kubernetes.io/enforce": "privileged" } } };
    const merge = "application/merge-patch+json";
    const tried = [
      await asTenant("PATCH", `/api/v1/namespaces/${BASELINE}`, label, merge),
      await asTenant("PATCH", "/api/v1/namespaces/kube-system/configmaps/trireme-settings", { data: {} }, merge),
      await asTenant("POST", pods("kube-system"), pod("p")),
      await asTenant("PATCH", pods(BASELINE, "/p/status"), { status: {} }, merge),
    ];
    expect(tried.map(({ status }) => status)).toEqual([403, 403, 403, 403]);
  });

  it("gets a warning for a workload whose pods will be rejected, and the reason in its events", async () => {
    const spec = pod("p", { hostPID: true }).spec;
    const labels = { app: "w" };
    const workload = {
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "w", namespace: BASELINE },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    };
    const { stderr, code } = await tryKubectl(["apply", "--as", TENANT, "-f", "-"], {
      input: JSON.stringify(workload),
    });
    expect(`${code} ${stderr}`).toContain(
      '0 Warning: would violate PodSecurity "baseline:latest": host namespaces (hostPID=true)',
    );
    await eventually("an event with the reason", async () => {
      const { items } = await getJson("events", "-n", BASELINE);
      expectThat(
        items.some((one: Any) => one.reason === "FailedCreate" && one.message.includes("violates PodSecurity")),
        items.map((one: Any) => one.message).join("\n"),
      );
    });
    expect((await getJson("pods", "-n", BASELINE)).items).toEqual([]);
  });
});

describe("an allowed pod", () => {
  const inPod = async (name: string, script: string): Promise<string> =>
    (await tryKubectl(["exec", "-n", RESTRICTED, name, "--", "busybox", "sh", "-c", script])).stdout;

  beforeAll(async () => {
    await applyText(JSON.stringify({ ...pod("held"), metadata: { name: "held", namespace: RESTRICTED } }));
    const open = pod("open", {}, { securityContext: {} });
    await applyText(JSON.stringify({ ...open, metadata: { name: "open", namespace: "default" } }));
    await kubectl("wait", "pod/held", "-n", RESTRICTED, "--for=condition=Ready", "--timeout=120s");
    await kubectl("wait", "pod/open", "--for=condition=Ready", "--timeout=120s");
  });
  afterAll(() => kubectl("delete", "pod", "open", "--wait=false"));

  it("has a seccomp filter even without a setting in its manifest", async () => {
    const SECCOMP = /^Seccomp:\t(\d)$/m;
    expect(SECCOMP.exec(await inPod("held", "busybox cat /proc/self/status"))?.[1]).toBe("2");
    expect(SECCOMP.exec(await kubectl("exec", "open", "--", "busybox", "cat", "/proc/1/status"))?.[1]).toBe("2");
  });

  it("gets no debug container with access to the node", async () => {
    const body = { spec: { ephemeralContainers: [{ ...bad, name: "d" }] } };
    const path = pods(RESTRICTED, "/held/ephemeralcontainers");
    const type = "application/strategic-merge-patch+json";
    const { server, ...identity } = admin;
    // Even an administrator is rejected. The `edit` role has no permission for this subresource.
    const options = { method: "PATCH", path, body, headers: { "content-type": type } };
    const { status, body: response } = await apiRequest(server, identity, options);
    expect(`${status} ${response.message}`).toContain('403 pods "held" is forbidden: violates PodSecurity');
    expect((await asTenant("PATCH", path, body, type)).status).toBe(403);
  });

  it("cannot exhaust the node's processes", async () => {
    const { pid } = await containerTask(await getJson("pod", "held", "-n", RESTRICTED));
    const container = cgroupOf(pid).replace("/cgroup/memory/", "/cgroup/pids/");
    const group = dirname(container);
    const limit = (): string => readFileSync(join(group, "pids.max"), "utf8").trim();
    expect(existsSync(group) && limit()).toBe("4096");
    // A small limit and sleeping processes keep the load on the machine low. The limit also applies to running pods.
    await settings({ "pods.pids-limit": "64" });
    await eventually("the new limit", () => expectThat(limit() === "64", limit()));
    await inPod("held", "while :; do busybox sleep 60 < /dev/null > /dev/null 2>&1 & done");
    // cgroup v1 counts failed forks in the process's own cgroup, and v2 in the cgroup that sets the limit.
    const failures = (): number[] =>
      [container, group].map((one) => Number(/max (\d+)/.exec(readFileSync(join(one, "pids.events"), "utf8"))?.[1]));
    await eventually("a fork that fails", () => expectThat(Math.max(...failures()) > 0, String(failures())));
    expect(Number(readFileSync(join(group, "pids.current"), "utf8"))).toBeLessThanOrEqual(64);
    expect(await kubectl("exec", "open", "--", "busybox", "echo", "alive")).toBe("alive\n");
    await kubectl("delete", "pod", "held", "-n", RESTRICTED, "--grace-period=0", "--force");
  });
});
