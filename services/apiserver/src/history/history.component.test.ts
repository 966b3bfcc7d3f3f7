import { controllerUser } from "@trireme/contracts";
import { CHANGE_PATH, type Change, HISTORY_PATH, type HistoryPage } from "@trireme/history";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  KEEP_ALIVE,
  type Answer,
  type SendOptions,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../testing/server-fixture.ts";
import { RECORDS_PATH } from "./backfill.ts";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

const send = (path: string, options?: SendOptions): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { agent: KEEP_ALIVE, ...options });
const as = (user: string): SendOptions => ({ headers: { "impersonate-user": user } });

async function write(method: string, path: string, body?: unknown, options: SendOptions = {}): Promise<Answer> {
  const type: Record<string, string> = method === "PATCH" ? { "content-type": "application/merge-patch+json" } : {};
  const answer = await send(path, { ...options, method, body, headers: { ...type, ...options.headers } });
  expect(answer.status, answer.text).toBeLessThan(300);
  return answer;
}

async function page(query: string, options?: SendOptions): Promise<HistoryPage> {
  const answer = await send(`${HISTORY_PATH}?${query}`, options);
  expect(answer.status, answer.text).toBe(200);
  return answer.json as unknown as HistoryPage;
}

async function changes(query: string, options?: SendOptions): Promise<Change[]> {
  return (await page(`type=change&${query}`, options)).entries as Change[];
}

const RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces";
const createNamespace = (name: string) => write("POST", "/api/v1/namespaces", { metadata: { name } });
const createSecret = (namespace: string, name: string) =>
  write("POST", `/api/v1/namespaces/${namespace}/secrets`, { metadata: { name }, stringData: { password: "one" } });

async function grant(namespace: string, user: string, rule?: object): Promise<void> {
  const metadata = { name: user };
  if (rule !== undefined) await write("POST", `${RBAC}/${namespace}/roles`, { metadata, rules: [rule] });
  const role = rule === undefined ? { kind: "ClusterRole", name: "cluster-admin" } : { kind: "Role", name: user };
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", ...role };
  await write("POST", `${RBAC}/${namespace}/rolebindings`, {
    metadata,
    roleRef,
    subjects: [{ kind: "User", name: user }],
  });
}

describe("the history", () => {
  it("records changes of desired state with user and objects, and no statuses", async () => {
    await createNamespace("shop");
    await grant("shop", "ann");
    const path = "/apis/apps/v1/namespaces/shop/deployments";
    const labels = { app: "web" };
    const template = (image: string) => ({ metadata: { labels }, spec: { containers: [{ name: "c", image }] } });
    const spec = { selector: { matchLabels: labels }, template: template("web:1") };
    await write("POST", path, { metadata: { name: "web", labels, finalizers: ["example.com/hold"] }, spec });
    await write("PATCH", `${path}/web`, { spec: { template: template("web:2") } }, as("ann"));
    await write("PATCH", `${path}/web/status`, { status: { replicas: 1 } });
    await write("PATCH", `${path}/web/scale`, { spec: { replicas: 3 } });
    await write("DELETE", `${path}/web`);
    await write("PATCH", `${path}/web`, { metadata: { finalizers: null } });

    const found = await changes("resource=deployments.apps&name=web");
    expect(found.map(({ verb, user, fields }) => [verb, user, ...fields])).toEqual([
      ["delete", "admin"],
      ["update", "admin", "spec.replicas"],
      ["update", "ann", "spec.template.spec.containers[0].image"],
      ["create", "admin"],
    ]);
    const object = { apiVersion: "apps/v1", kind: "Deployment", resource: "deployments", namespace: "shop" };
    expect(found[0]).toMatchObject({ object, labels, bySystem: false });
    const deletion = await send(`${CHANGE_PATH}?id=${found[0]!.id}`);
    expect(Object.keys(deletion.json)).toEqual(["change", "before", "managedFields"]);
    expect(deletion.json).toMatchObject({ before: { spec: { replicas: 3 }, status: { replicas: 1 } } });
    expect(deletion.json).not.toHaveProperty("before.metadata.managedFields");
    expect((await page("")).problems).toEqual([]);
  });

  it("pages through entries that share a revision", async () => {
    await createNamespace("paged");
    const all = await changes("namespace=paged");
    expect(all.map(({ object, bySystem }) => [object.kind, bySystem]).slice(-2)).toEqual([
      ["ServiceAccount", true],
      ["Namespace", false],
    ]);
    const paged = [];
    for (let token: string | undefined = ""; token !== undefined;) {
      const one = await page(`namespace=paged&limit=1&continue=${token}`);
      paged.push(...one.entries);
      token = one.continue;
    }
    expect(paged).toEqual(all);
    expect(await changes("namespace=paged&system=false")).toEqual(all.slice(-1));
    expect(await changes(`namespace=paged&until=${all[0]!.time - 1}`)).toEqual([]);
  });

  it("keeps each occurrence of an Event after its deletion", async () => {
    await createNamespace("noisy");
    const path = "/api/v1/namespaces/noisy/events";
    const involvedObject = { apiVersion: "v1", kind: "Pod", namespace: "noisy", name: "web" };
    await write("POST", path, {
      metadata: { name: "e" },
      involvedObject,
      type: "Warning",
      reason: "BackOff",
      count: 1,
    });
    await write("PATCH", `${path}/e`, { count: 2 });
    await write("DELETE", `${path}/e`);
    const occurrence = { type: "event", severity: "Warning", reason: "BackOff" };
    expect((await page("namespace=noisy&resource=pods&name=web")).entries).toMatchObject([
      { ...occurrence, count: 2 },
      { ...occurrence, count: 1 },
    ]);
    expect((await page("type=event", as("unbound"))).entries).toEqual([]);
  });

  it("does not attribute an Event to another namespace", async () => {
    await createNamespace("forger");
    const report = (namespace: string, name: string, involvedObject: object) =>
      write("POST", `/api/v1/namespaces/${namespace}/events`, {
        metadata: { name },
        involvedObject: { ...involvedObject, name },
        eventTime: "2026-01-01T00:00:00.000000Z",
        reportingComponent: "test",
        reportingInstance: "test",
        action: "Test",
        reason: "Test",
        type: "Normal",
      });
    const objectOf = async (name: string) => (await page(`type=event&name=${name}`)).entries[0]!.object;
    await report("forger", "forged", { kind: "Pod", namespace: "victim" });
    await report("default", "machine", { kind: "Node" });
    expect((await objectOf("forged")).namespace).toBe("forger");
    expect((await objectOf("machine")).namespace).toBeUndefined();
  });

  it("shows users only what they may read, and audits the read of a Secret", async () => {
    await createNamespace("vault");
    await grant("vault", "lister", { apiGroups: [""], resources: ["secrets"], verbs: ["list"] });
    await grant("vault", "getter", { apiGroups: [""], resources: ["secrets"], verbs: ["get"], resourceNames: ["a"] });
    await createSecret("vault", "a");
    await createSecret("vault", "b");
    const [b, a] = await changes("namespace=vault&resource=secrets");
    expect(await changes("", as("lister"))).toEqual([b, a]);
    expect(await changes("", as("getter"))).toEqual([a]);
    expect(await page("", as("unbound"))).toMatchObject({ entries: [], problems: [] });
    expect((await page("", { as: "node" })).entries).toEqual([]);

    const status = async (change: Change, user: string) =>
      (await send(`${CHANGE_PATH}?id=${change.id}`, as(user))).status;
    expect([await status(a!, "getter"), await status(b!, "getter"), await status(a!, "lister")]).toEqual([
      200, 404, 403,
    ]);
    expect((await send(`${RECORDS_PATH}?until=1000000`)).status).toBe(403);
    expect((await send(HISTORY_PATH, { as: "" })).status).toBe(401);
    await expect
      .poll(() => server.auditFiles())
      .toMatch(
        /history\/change[^\n]*"verb":"get"[^\n]*"getter"[^\n]*"resource":"secrets","namespace":"vault","name":"a"/,
      );
  });

  it("shows a deleted namespace only to those users of its successor who were users of both", async () => {
    const path = "/api/v1/namespaces/reused";
    await createNamespace("reused");
    await createSecret("reused", "old");
    for (const user of ["veteran", "departed", "revoked"]) await grant("reused", user);
    await write("DELETE", `${RBAC}/reused/rolebindings/revoked`);
    await write("DELETE", path);
    await write("DELETE", `${RBAC}/reused/rolebindings`, undefined, as(controllerUser("namespace-controller")));
    await write("DELETE", `${path}/secrets/old`);
    await write("DELETE", `${path}/serviceaccounts/default`);
    await write("PUT", `${path}/finalize`, { metadata: { name: "reused" }, spec: { finalizers: [] } });
    await createNamespace("reused");
    for (const user of ["veteran", "newcomer", "revoked"]) await grant("reused", user);
    await createSecret("reused", "new");

    const all = await changes("namespace=reused&resource=secrets");
    expect(all.map(({ object }) => object.name)).toEqual(["new", "old", "old"]);
    const access = async (user: string) => [
      (await changes("resource=secrets", as(user))).length,
      (await send(`${CHANGE_PATH}?id=${all[1]!.id}`, as(user))).status,
    ];
    expect(await access("veteran")).toEqual([3, 200]);
    expect(await access("newcomer")).toEqual([1, 404]);
    expect(await access("revoked")).toEqual([1, 404]);
    expect(await access("departed")).toEqual([0, 404]);
  });

  it.each(["limit=0", "limit=5001", "type=pod", "continue=x", "since=today"])("rejects %s", async (query) => {
    expect((await send(`${HISTORY_PATH}?${query}`)).status).toBe(400);
  });
});
