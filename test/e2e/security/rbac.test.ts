/**
 * Goal: the token of a ServiceAccount cannot be forged, and a node can only read what its own pods reference. Method:
 * attacks with a pod's token and with a node's certificate. test/integration/rbac.test.ts has the permissions of users.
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
} from "../cluster.ts";
import { apis, binding, core, IMAGE, label, named, OTHER, podSpec, RBAC, TEAM, USER } from "./edit-role.ts";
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
