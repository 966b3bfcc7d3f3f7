/**
 * Goal: logs, post-mortems and usage outlive their pods, and a tenant reads only its own. Method: containers that fail
 * for real, and a user with the role `view` in one namespace.
 */
import { LOGS_PATH, POST_MORTEMS_PATH, USAGE_PATH } from "@trireme/history";
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import {
  type Any,
  adminCredentials,
  applyText,
  ensureCluster,
  freshNamespace,
  kubectl,
  leaveNamespace,
  triOk,
} from "../cluster.ts";
import { eventually, within } from "../process.ts";

const NAMESPACE = "records";
const TENANT = "records-tenant";
const SLEEP = "trap exit TERM; sleep 3600 & wait";

function deployment(name: string, script: string, container: object = {}): object {
  const labels = { component: name };
  const containers = [{ name: "app", image: "trireme.local/hello:1", command: ["sh", "-c", script], ...container }];
  const template = { metadata: { labels }, spec: { terminationGracePeriodSeconds: 1, containers } };
  const spec = { selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name, namespace: NAMESPACE }, spec };
}

async function get(path: string, query: string, user?: string): Promise<{ status: number; body: Any }> {
  const { server, ...identity } = await adminCredentials();
  const headers = user === undefined ? {} : { "impersonate-user": user };
  return apiRequest(server, identity, { method: "GET", path: `${path}?${query}`, headers });
}

const postMortemOf = (application: string): Promise<Any> =>
  eventually(`${application} has a post-mortem`, async () => {
    const { items } = (await get(POST_MORTEMS_PATH, `namespace=${NAMESPACE}&application=${application}`, TENANT)).body;
    expect(items).not.toEqual([]);
    return items[0];
  });

async function createNamespace(): Promise<void> {
  await freshNamespace(NAMESPACE);
  await kubectl("create", "rolebinding", "tenant", "-n", NAMESPACE, "--clusterrole=view", `--user=${TENANT}`);
}

beforeAll(async () => {
  await ensureCluster();
  await createNamespace();
  const items = [
    deployment("web", `echo started; echo "error: no database"; ${SLEEP}`),
    deployment("crashing", "echo last words; exit 3"),
    deployment("hungry", "exec dd if=/dev/zero of=/dev/null bs=64M", { resources: { limits: { memory: "32Mi" } } }),
    deployment("stuck", SLEEP, {
      livenessProbe: { exec: { command: ["false"] }, periodSeconds: 1, failureThreshold: 2 },
    }),
  ];
  await applyText(JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await kubectl("wait", "-n", NAMESPACE, "--for=condition=Available", "deployment/web", "--timeout=90s");
});

afterAll(() => leaveNamespace(NAMESPACE));

it("keeps the evidence of a crash, an OOM kill and a failed probe", async () => {
  expect(await postMortemOf("crashing")).toMatchObject({ reason: "Error", exitCode: 3, lastLines: ["last words"] });
  expect(await postMortemOf("hungry")).toMatchObject({
    reason: "OOMKilled",
    signal: "SIGKILL",
    outOfMemory: { limitBytes: 32 * 1024 * 1024 },
  });
  expect(await postMortemOf("stuck")).toMatchObject({
    reason: "LivenessProbeFailed",
    probeFailures: expect.arrayContaining([expect.objectContaining({ probe: "liveness" })]),
  });
});

it("keeps the usage of pods and nodes", async () => {
  for (const query of [`namespace=${NAMESPACE}&application=web`, "node=*"]) {
    await within(60_000, `usage for ${query}`, async () => {
      const { problems, series } = (await get(USAGE_PATH, query)).body;
      expect([problems, Math.max(...series[0].memoryBytes) > 0]).toEqual([[], true]);
    });
  }
});

it("prints the log, the failure and the usage of applications that no longer exist", async () => {
  await kubectl("delete", "deployments", "--all", "-n", NAMESPACE, "--cascade=foreground", "--timeout=90s");
  await eventually("the node has removed the pod", async () => {
    const { pods } = (await get(LOGS_PATH, `namespace=${NAMESPACE}&application=web`, TENANT)).body;
    expect(pods).toMatchObject([{ removedAt: expect.any(Number) }]);
  });
  expect(await triOk("logs", "web", "-n", NAMESPACE, "--since", "24h", "--include", "error")).toMatch(
    /^(?:web-\S+ \| error: no database\n)+$/,
  );
  expect(await triOk("logs", "web", "-n", NAMESPACE, "--until", new Date().toISOString())).toContain("no database");
  expect(await triOk("why", "crashing", "-n", NAMESPACE)).toMatch(
    /^crashing no longer exists\n\n {2}Last failure: [^]*exit code 3[^]*log: last words/,
  );
  const own = `namespace=${NAMESPACE}&application=web`;
  expect((await get(POST_MORTEMS_PATH, own, TENANT)).body.items).toEqual([]);
  expect((await get(USAGE_PATH, own, TENANT)).body.series).toHaveLength(1);
});

it("shows a tenant neither other namespaces, nor an earlier one with the same name", async () => {
  await createNamespace();
  const paths = { lines: LOGS_PATH, items: POST_MORTEMS_PATH, series: USAGE_PATH };
  for (const [field, path] of Object.entries(paths)) {
    for (const query of ["", "namespace=default"]) expect((await get(path, query, TENANT)).status).toBe(403);
    expect((await get(path, `namespace=${NAMESPACE}`, TENANT)).body).toMatchObject({ [field]: [], problems: [] });
    expect((await get(path, `namespace=${NAMESPACE}`)).body[field]).not.toEqual([]);
  }
});
