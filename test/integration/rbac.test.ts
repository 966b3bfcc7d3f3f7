/**
 * Goal: a user with the role `edit` in one namespace has the same permissions as in Kubernetes, and users cannot grant
 * permissions that they do not have. Method: a table of requests with expected codes, sent with the administrator's
 * certificate and impersonation headers. Messages are compared with those of Kubernetes.
 */
import { beforeAll, describe, expect, it } from "vitest";
import { apiRequest } from "../e2e/api-request.ts";
import { type Any, adminCredentials, kubectl, tryKubectl } from "../e2e/cluster.ts";
import {
  apis,
  AUTHORIZATION,
  binding,
  core,
  named,
  OTHER,
  RBAC,
  TABLE,
  TEAM,
  USER,
} from "../e2e/security/edit-role.ts";
import { useControlPlane } from "./api-only.ts";

type Response = { status: number; body: Any };
let admin: Awaited<ReturnType<typeof adminCredentials>>;

function send(method: string, path: string, body?: object, headers: Record<string, string> = {}): Promise<Response> {
  const { server, ...identity } = admin;
  const patch: Record<string, string> = method === "PATCH" ? { "content-type": "application/merge-patch+json" } : {};
  return apiRequest(server, identity, { method, path, headers: { ...patch, ...headers }, body });
}

const as = (user: string) => ({ "impersonate-user": user });

useControlPlane();
beforeAll(async () => {
  admin = await adminCredentials();
  await Promise.all([TEAM, OTHER].map((namespace) => kubectl("create", "namespace", namespace)));
  await kubectl("create", "rolebinding", "edit", "-n", TEAM, "--clusterrole=edit", `--user=${USER}`);
});

describe("a user with one namespace's edit role", () => {
  it(`gets the same ${TABLE.length} responses as in Kubernetes`, async () => {
    const results: string[] = [];
    for (const [method, path, , body] of TABLE) {
      const { status } = await send(method, path, body, as(USER));
      results.push(`${method} ${path} ${status}`);
    }
    expect(results).toEqual(TABLE.map(([method, path, code]) => `${method} ${path} ${code}`));
  });

  it("can impersonate the ServiceAccounts of the namespace, but no other users", async () => {
    await kubectl("create", "serviceaccount", "editor", "-n", TEAM);
    await kubectl(
      "create",
      "rolebinding",
      "editor",
      "-n",
      TEAM,
      "--clusterrole=edit",
      `--serviceaccount=${TEAM}:editor`,
    );
    const token = (await kubectl("create", "token", "editor", "-n", TEAM)).trim();
    const acting = async (headers: Record<string, string>): Promise<number> => {
      const request = {
        method: "GET",
        path: core(TEAM, "pods"),
        headers: { authorization: `Bearer ${token}`, ...headers },
      };
      return (await apiRequest(admin.server, { ca: admin.ca }, request)).status;
    };
    const account = (namespace: string, name = "default") => as(`system:serviceaccount:${namespace}:${name}`);
    expect(await acting({})).toBe(200);
    // Impersonating either account is allowed. The 403 is because the `default` account may not list pods.
    expect(await acting(account(TEAM, "editor"))).toBe(200);
    expect(await acting(account(TEAM))).toBe(403);
    const others = [
      account(OTHER, "editor"),
      account("kube-system", "deployment-controller"),
      as("admin"),
      as("system:kube-controller-manager"),
      as("system:node:node1"),
      { ...account(TEAM, "editor"), "impersonate-group": "system:masters" },
      { ...account(TEAM, "editor"), "impersonate-uid": "0" },
    ];
    for (const other of others) expect([other, await acting(other)]).toEqual([other, 403]);
  });

  it("gets the same permissions from kubectl auth", async () => {
    const canI = async (...args: string[]): Promise<string> =>
      (await tryKubectl(["auth", "can-i", "--as", USER, "-n", TEAM, ...args])).stdout.trim();
    expect(await canI("create", "deployments.apps")).toBe("yes");
    expect(await canI("get", "pods", "--subresource=log")).toBe("yes");
    expect(await canI("create", "rolebindings.rbac.authorization.k8s.io")).toBe("no");
    const all = await canI("--list");
    expect(all).toMatch(/pods\/exec\s+\[\]\s+\[\]\s+\[.*create/);
    expect(all).toMatch(/selfsubjectaccessreviews\.authorization\.k8s\.io\s+\[\]\s+\[\]\s+\[create\]/);
    const who = await kubectl("auth", "whoami", "--as", USER, "-o", "json");
    expect(JSON.parse(who).status.userInfo).toEqual({ username: USER, groups: ["system:authenticated"] });
  });

  it("cannot grant permissions that they do not have (A34)", async () => {
    await kubectl("create", "rolebinding", "admin", "-n", OTHER, "--clusterrole=admin", `--user=${USER}`);
    const roles = apis(RBAC, OTHER, "roles");
    const own = [{ verbs: ["get"], apiGroups: [""], resources: ["pods"] }];
    expect((await send("POST", roles, named("own", { rules: own }), as(USER))).status).toBe(201);
    const more = await send("POST", roles, named("more", { rules: [{ ...own[0], resources: ["nodes"] }] }), as(USER));
    expect([more.status, more.body.message]).toEqual([
      403,
      `roles.rbac.authorization.k8s.io "more" is forbidden: user "${USER}" (groups=["system:authenticated"]) is attempting to ` +
        'grant RBAC permissions not currently held:\n{APIGroups:[""], Resources:["nodes"], Verbs:["get"]}',
    ]);
    const bound = await send("POST", apis(RBAC, OTHER, "rolebindings"), binding, as(USER));
    expect([bound.status, bound.body.message]).toEqual([403, expect.stringContaining("not currently held")]);
    const masters = await send("GET", core(TEAM, "pods"), undefined, {
      ...as("admin"),
      "impersonate-group": "system:masters",
    });
    expect(masters.status).toBe(200);
    // That request used the administrator's permission to impersonate. The impersonated user does not inherit it.
    const nodes = { verb: "impersonate", resource: "groups", name: "system:masters" };
    const review = await send(
      "POST",
      `${AUTHORIZATION}/selfsubjectaccessreviews`,
      { spec: { resourceAttributes: nodes } },
      as(USER),
    );
    expect(review.body.status).toEqual({ allowed: false });
  });

  it("has aggregated roles, and default roles that are restored after changes", async () => {
    await kubectl("create", "clusterrole", "widgets62", "--verb=get", "--resource=pods", "--resource-name=never");
    await kubectl("label", "clusterrole", "widgets62", "rbac.authorization.k8s.io/aggregate-to-view=true");
    const has = async (role: string): Promise<boolean> =>
      JSON.stringify(JSON.parse(await kubectl("get", "clusterrole", role, "-o", "json")).rules).includes('"never"');
    await expect
      .poll(() => Promise.all(["view", "edit", "admin"].map(has)), { timeout: 90_000 })
      .toEqual([true, true, true]);
    await kubectl("delete", "clusterrole", "widgets62");
    await expect.poll(() => has("admin"), { timeout: 90_000 }).toBe(false);
  });

  it("has reconciled bindings whose role cannot change", async () => {
    const manifest = {
      apiVersion: RBAC,
      kind: "RoleBinding",
      metadata: { name: "edit", namespace: TEAM },
      roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" },
      subjects: [{ apiGroup: "rbac.authorization.k8s.io", kind: "User", name: USER }],
    };
    const applied = await tryKubectl(["apply", "-f", "-"], { input: JSON.stringify(manifest) });
    expect(applied.stderr).toContain("cannot change roleRef");
    const reconciled = await tryKubectl(["auth", "reconcile", "-f", "-"], { input: JSON.stringify(manifest) });
    expect(reconciled.stdout).toContain("rolebinding.rbac.authorization.k8s.io/edit reconciled");
    expect(await kubectl("get", "rolebinding", "edit", "-n", TEAM, "-o", "wide")).toMatch(
      new RegExp(`NAME +ROLE +AGE +USERS +GROUPS +SERVICEACCOUNTS\\s+edit +ClusterRole/view +\\S+ +${USER}`),
    );
  });

  it("creates tokens only with permission (A34)", async () => {
    const token = (namespace: string): Promise<Response> =>
      send("POST", core(namespace, "serviceaccounts/default/token"), {}, as(USER));
    // At this point the user has `admin` in OTHER, but only `view` in TEAM.
    const codes = await Promise.all(
      [OTHER, TEAM, "kube-system"].map(async (namespace) => (await token(namespace)).status),
    );
    expect(codes).toEqual([201, 403, 403]);
  });
});
