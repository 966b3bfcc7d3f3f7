/**
 * Goal: a user with the role `edit` in one namespace has the same permissions as in Kubernetes, users cannot grant
 * permissions that they do not have, and a node can only read what its own pods reference. Method: a table of requests
 * with expected codes, sent with the administrator's certificate and impersonation headers; then attacks with a node's
 * certificate. Messages are compared with those of Kubernetes.
 */
import { createHmac, createPublicKey } from "node:crypto";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { apiRequest, serverIdentity } from "../api-request.ts";
import {
  type Any,
  CLUSTER,
  adminCredentials,
  applyText,
  containerTask,
  ensureCluster,
  getJson,
  kubectl,
  status,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import {
  apis,
  AUTHORIZATION,
  binding,
  core,
  IMAGE,
  label,
  named,
  OTHER,
  podSpec,
  RBAC,
  TABLE,
  TEAM,
  USER,
} from "./edit-role.ts";
import { must } from "../process.ts";

type Response = { status: number; body: Any };
let admin: Awaited<ReturnType<typeof adminCredentials>>;

function send(method: string, path: string, body?: object, headers: Record<string, string> = {}): Promise<Response> {
  const { server, ...identity } = admin;
  const patch: Record<string, string> = method === "PATCH" ? { "content-type": "application/merge-patch+json" } : {};
  return apiRequest(server, identity, { method, path, headers: { ...patch, ...headers }, body });
}

const as = (user: string) => ({ "impersonate-user": user });

beforeAll(async () => {
  await ensureCluster();
  admin = await adminCredentials();
  await Promise.all([TEAM, OTHER].map((namespace) => kubectl("create", "namespace", namespace)));
  await kubectl("create", "rolebinding", "edit", "-n", TEAM, "--clusterrole=edit", `--user=${USER}`);
});
afterAll(async () => {
  await kubectl("delete", "namespace", TEAM, OTHER, "--wait=false");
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
});

describe("a ServiceAccount's token", () => {
  const SECRETS = "/var/run/secrets/kubernetes.io/serviceaccount";
  const reviewed = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
  const bearing = (token: string, method: string, path: string): Promise<Response> =>
    apiRequest(
      admin.server,
      { ca: admin.ca },
      { method, path, headers: { authorization: `Bearer ${token}` }, body: {} },
    );
  const part = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString("base64url");

  beforeAll(async () => {
    await kubectl("create", "serviceaccount", "reader", "-n", OTHER);
    await kubectl("create", "role", "reader", "-n", OTHER, "--verb=get,list", "--resource=pods");
    await kubectl("create", "rolebinding", "reader", "-n", OTHER, "--role=reader", `--serviceaccount=${OTHER}:reader`);
    await applyText(
      JSON.stringify({
        apiVersion: "v1",
        kind: "Pod",
        metadata: { name: "inside", namespace: OTHER },
        spec: {
          serviceAccountName: "reader",
          terminationGracePeriodSeconds: 0,
          containers: [{ name: "c", image: "trireme.local/hello:1" }],
        },
      }),
    );
    await kubectl("wait", "-n", OTHER, "--for=condition=Ready", "pod/inside", "--timeout=60s");
  });

  it("is mounted in each pod and can list pods at the API's DNS name", async () => {
    const pod = await getJson("pod", "inside", "-n", OTHER);
    const { pid } = await containerTask(pod);
    // Runs in the pod's network namespace with the pod's credentials, and verifies the server's host name.
    const script = `
      const { readFileSync } = require("node:fs");
      const read = (file) => readFileSync("/proc/${pid}/root${SECRETS}/" + file, "utf8");
      const options = { host: "10.96.0.1", servername: "kubernetes.default.svc", ca: read("ca.crt"),
        path: "/api/v1/namespaces/" + read("namespace") + process.argv[1], agent: false,
        headers: { host: "kubernetes.default.svc", authorization: "Bearer " + read("token") } };
      require("node:https").get(options, (response) => {
        response.setEncoding("utf8");
        let text = "";
        response.on("data", (chunk) => (text += chunk));
        response.on("end", () => console.log(response.statusCode, (JSON.parse(text).items ?? []).map((one) => one.metadata.name).join()));
      });`;
    const send = (rest: string): Promise<string> =>
      must("nsenter", [`--net=/proc/${pid}/ns/net`, process.execPath, "-e", script, rest]);
    expect(await send("/pods")).toMatch(/^200 .*inside/);
    expect(await send("/secrets")).toMatch(/^403 /);
    const token = await must("cat", [`/proc/${pid}/root${SECRETS}/token`]);
    expect((await bearing(token, "POST", reviewed)).body.status.userInfo).toMatchObject({
      username: `system:serviceaccount:${OTHER}:reader`,
      groups: ["system:serviceaccounts", `system:serviceaccounts:${OTHER}`, "system:authenticated"],
      extra: { "authentication.kubernetes.io/pod-name": ["inside"] },
    });
    await kubectl("delete", "pod", "inside", "-n", OTHER, "--force", "--grace-period=0");
    await expect.poll(async () => (await bearing(token, "POST", reviewed)).status, { timeout: 90_000 }).toBe(401);
  });

  it("is valid only with a correct signature and audience (A6)", async () => {
    const good = (await kubectl("create", "token", "reader", "-n", OTHER)).trim();
    expect((await bearing(good, "POST", reviewed)).status).toBe(201);
    const vault = (await kubectl("create", "token", "reader", "-n", OTHER, "--audience=vault")).trim();
    const [head, body, mark] = good.split(".") as [string, string, string];
    const { keys } = (await send("GET", "/openid/v1/jwks")).body;
    const publicKey = createPublicKey({ key: keys[0], format: "jwk" }).export({ type: "spki", format: "pem" });
    const [none, hs256] = ["none", "HS256"].map((alg) => part({ alg, kid: keys[0].kid, typ: "JWT" }));
    const mac = createHmac("sha256", publicKey).update(`${hs256}.${body}`).digest("base64url");
    const claims = JSON.parse(Buffer.from(body, "base64url").toString()) as object;
    const forged = [
      vault,
      `${none}.${body}.`,
      `${hs256}.${body}.${mac}`,
      `${head}.${part({ ...claims, sub: "system:serviceaccount:kube-system:default" })}.${mark}`,
      "nonsense",
    ];
    for (const token of forged) {
      const { status, body: results } = await bearing(token, "POST", reviewed);
      expect([status, results.message, results.reason]).toEqual([401, "Unauthorized", "Unauthorized"]);
    }
    await kubectl("delete", "serviceaccount", "reader", "-n", OTHER);
    await expect.poll(async () => (await bearing(good, "POST", reviewed)).status, { timeout: 90_000 }).toBe(401);
  });

  it("stays valid at every server after a rotation of the signing key", async () => {
    const old = (await kubectl("create", "token", "default", "-n", OTHER)).trim();
    const kid = (token: string): string => JSON.parse(Buffer.from(token.split(".")[0]!, "base64url").toString()).kid;
    expect(await triOk("certs", "rotate", "sa-key")).toMatch(/created a new key: tokens are signed with key/);
    const fresh = (await kubectl("create", "token", "default", "-n", OTHER)).trim();
    expect(kid(fresh)).not.toBe(kid(old));
    for (const { endpoints } of (await status()).servers) {
      for (const token of [old, fresh]) {
        const request = { method: "POST", path: reviewed, headers: { authorization: `Bearer ${token}` }, body: {} };
        expect((await apiRequest(endpoints.https, { ca: admin.ca }, request)).status).toBe(201);
      }
      const { keys } = (await apiRequest(endpoints.https, admin, { method: "GET", path: "/openid/v1/jwks" })).body;
      expect(keys.map((key: Any) => key.kid)).toEqual(expect.arrayContaining([kid(old), kid(fresh)]));
      const ring = { method: "GET", path: "/trireme/v1/token-keys/ring" };
      expect((await apiRequest(endpoints.https, admin, ring)).status).toBe(403);
    }
    const rotated = await send("POST", "/trireme/v1/token-keys/rotate", {}, as(USER));
    expect(rotated.status).toBe(403);
  });

  it("is created only for users with permission (A34)", async () => {
    const token = (namespace: string): Promise<Response> =>
      send("POST", core(namespace, "serviceaccounts/default/token"), {}, as(USER));
    // At this point the user has `admin` in OTHER, but only `view` in TEAM.
    const codes = await Promise.all(
      [OTHER, TEAM, "kube-system"].map(async (namespace) => (await token(namespace)).status),
    );
    expect(codes).toEqual([201, 403, 403]);
  });
});

describe("a stolen node certificate", () => {
  const node = (name: string, method: string, path: string, body?: object): Promise<Response> => {
    const identity = serverIdentity(CLUSTER, name, "node");
    const headers: Record<string, string> =
      method === "PATCH" ? { "content-type": "application/merge-patch+json" } : {};
    return apiRequest(admin.server, identity, { method, path, body, headers });
  };

  beforeAll(async () => {
    const { server: _, ...rest } = admin;
    expect(rest.cert.length).toBeGreaterThan(0);
    await kubectl("create", "secret", "generic", "hush", "-n", OTHER, "--from-literal=a=b");
    await kubectl("create", "secret", "generic", "others", "-n", OTHER, "--from-literal=a=b");
    const volumes = [{ name: "v", secret: { secretName: "hush" } }];
    for (const [name, on] of [
      ["p1", "node1"],
      ["p2", "node2"],
    ] as const) {
      const spec = { containers: [{ name: "c", image: IMAGE }], nodeName: on, terminationGracePeriodSeconds: 0 };
      const created = await send(
        "POST",
        core(OTHER, "pods"),
        named(name, { spec: name === "p1" ? { ...spec, volumes } : spec }),
      );
      expect(created.status).toBe(201);
    }
  });

  it("can read only what pods of its node reference, and list nothing (A20)", async () => {
    expect((await node("node1", "GET", core(OTHER, "secrets/hush"))).status).toBe(200);
    const other = await node("node2", "GET", core(OTHER, "secrets/hush"));
    expect([other.status, other.body.message]).toEqual([
      403,
      `secrets "hush" is forbidden: User "system:node:node2" cannot get resource "secrets" in API group "" in the namespace ` +
        `"${OTHER}": no relationship found between node 'node2' and this object`,
    ]);
    for (const path of [
      core(OTHER, "secrets/others"),
      core(OTHER, "secrets"),
      "/api/v1/secrets",
      "/api/v1/configmaps",
    ]) {
      expect([path, (await node("node1", "GET", path)).status]).toEqual([path, 403]);
    }
  });

  it("can change neither other nodes nor the labels and taints that administrators set (A21, A22, A24)", async () => {
    const owners = [{ apiVersion: "v1", kind: "Node", name: "node1", uid: "u" }];
    const attacks: readonly (readonly [method: string, path: string, body?: object])[] = [
      ["PATCH", "/api/v1/nodes/node1", { metadata: { labels: { "node-restriction.kubernetes.io/secure": "true" } } }],
      ["PATCH", "/api/v1/nodes/node1", { metadata: { labels: { "node-role.kubernetes.io/control-plane": "" } } }],
      ["PATCH", "/api/v1/nodes/node1", { metadata: { ownerReferences: owners } }],
      ["PATCH", "/api/v1/nodes/node1", { spec: { taints: [{ key: "a", effect: "NoSchedule" }] } }],
      [
        "PATCH",
        "/api/v1/nodes/node1/status",
        { status: { addresses: [{ type: "InternalIP", address: "127.0.0.1" }] } },
      ],
      ["PATCH", "/api/v1/nodes/node2", label],
      ["PATCH", "/api/v1/nodes/node2/status", { status: {} }],
      ["DELETE", "/api/v1/nodes/node2"],
      ["PATCH", core(OTHER, "pods/p2/status"), { status: { phase: "Failed" } }],
      ["DELETE", core(OTHER, "pods/p2")],
      ["PATCH", core(OTHER, "pods/p1"), label],
      ["POST", core(OTHER, "pods"), named("mirror", { spec: { ...podSpec, nodeName: "node1" } })],
      ["PUT", apis("coordination.k8s.io/v1", "kube-node-lease", "leases/node2"), named("node2", { spec: {} })],
      ["POST", apis(RBAC, OTHER, "rolebindings"), binding],
      ["GET", "/api/v1/pods"],
    ];
    const results: string[] = [];
    for (const [method, path, body] of attacks) {
      results.push(`${method} ${path} ${(await node("node1", method, path, body)).status}`);
    }
    expect(results).toEqual(attacks.map(([method, path]) => `${method} ${path} 403`));
    // A node may request certificates, and an administrator must approve them.
    const signing = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
    expect((await node("node1", "POST", signing, {})).status).toBe(422);
    expect((await node("node1", "PUT", `${signing}/x/approval`, named("x", {}))).status).toBe(403);
  });

  it("still allows the requests that its node needs", async () => {
    const ready = await kubectl(
      "get",
      "node",
      "node1",
      "-o",
      "jsonpath={.status.conditions[?(@.type=='Ready')].status}",
    );
    expect(ready).toBe("True");
    const label1 = await node("node1", "PATCH", "/api/v1/nodes/node1", {
      metadata: { labels: { "example.com/rack": "7" } },
    });
    expect(label1.status).toBe(200);
    await kubectl("label", "node", "node1", "example.com/rack-");
  });
});
