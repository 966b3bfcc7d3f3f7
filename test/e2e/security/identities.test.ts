/**
 * Goal: a certificate contains only the approved identity, and is renewed in time. A machine that requests another
 * name, another group or other addresses is rejected both when joining and when renewing (A24). A node's expiring
 * certificates are renewed and used without a restart, a broken stream or a lost connection. Method: a test machine
 * joins the running cluster, once with correct values and once with each forged value; a node's certificates are
 * replaced by ones that expire soon.
 */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect } from "node:tls";
import { createUserSeed, nodePermissions, publicKeyOfSeed, readClaims, signUser } from "@trireme/bus";
import {
  JOIN_PATH,
  STORAGE_FORMAT,
  type NodeIdentity,
  RENEW_PATH,
  createRequest,
  createSigningKey,
  nodeIdentities,
  parseJoinToken,
  publicKeyOf,
  readCa,
  sharedFolderOf,
  sign,
  writePrivateFile,
} from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Identity, apiRequest, towardsNodes } from "../api-request.ts";
import {
  type Any,
  CLUSTER,
  type ClusterStatus,
  adminCredentials,
  applyText,
  containerTask,
  ensureCluster,
  getJson,
  isReady,
  kubectl,
  status as clusterStatus,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

/** Name and address of a fake machine. Nothing listens on the address. */
const NAME = "guest65";
const ADDRESS = "192.0.2.65";
/** The node that the forged requests try to impersonate. */
const VICTIM = "node1";

const NS = "identities65";
/** The node whose certificates are renewed. */
const RENEWED = "node3";
const POD = `
apiVersion: v1
kind: Pod
metadata: { name: talker, namespace: ${NS} }
spec:
  nodeName: ${RENEWED}
  terminationGracePeriodSeconds: 0
  containers:
    - name: c
      image: trireme.local/hello:1
`;
/** Time until the node's replacement certificates are due for renewal. */
const DUE_IN_MS = 3_000;

let now: ClusterStatus;
let admin: Awaited<ReturnType<typeof adminCredentials>>;
/** The test machine's keys by purpose. */
let keys: { host: string; node: string; dns: string };
let token = "";

/** The identities that the test machine is entitled to request. */
const [NODE, DNS] = nodeIdentities(NAME, ADDRESS) as [NodeIdentity, NodeIdentity];

interface CertificateRequest {
  readonly certificates: Readonly<Record<string, string>>;
  readonly bus: Readonly<Record<string, string>>;
}

type Send = (requested: CertificateRequest) => Promise<{ status: number; body: Any }>;

beforeAll(async () => {
  now = await ensureCluster();
  admin = await adminCredentials();
  keys = { host: await createSigningKey(), node: await createSigningKey(), dns: await createSigningKey() };
  const { id, secret } = parseJoinToken(
    (await triOk("token", "create", "--role", "node", "--address", ADDRESS)).trim(),
  );
  token = `${id}.${secret}`;
});
afterAll(async () => {
  await tryKubectl(["delete", "namespace", NS, "--ignore-not-found", "--wait=false"]);
  await tryKubectl(["delete", "configmap", "-n", "kube-system", `trireme-host-${NAME}`, "--ignore-not-found"]);
  await triOk("token", "revoke", token.split(".")[0]!);
});

const joinAs =
  (name: string, address: string, withToken = () => token): Send =>
  async (requested) => {
    const host = await createRequest({ cn: name }, keys.host);
    const body = { token: withToken(), role: "node", name, address, host, storageFormat: STORAGE_FORMAT, ...requested };
    return apiRequest(admin.server, { ca: admin.ca }, { method: "POST", path: JOIN_PATH, body });
  };
const join = joinAs(NAME, ADDRESS);

const renewAs =
  (identity: Identity): Send =>
  (requested) =>
    apiRequest(admin.server, identity, { method: "POST", path: RENEW_PATH, body: requested });

/** Returns a node certificate request with the given identity fields overridden. */
async function request(
  changed: Partial<NodeIdentity>,
  groups: readonly string[] = [NODE.o],
): Promise<CertificateRequest> {
  const { cn, sans } = { ...NODE, ...changed };
  return { certificates: { node: await createRequest({ cn, o: groups, sans }, keys.node) }, bus: {} };
}

/** Returns the forged requests, each with a substring of the expected error message. */
async function falseRequests(): Promise<[requested: CertificateRequest, named: string][]> {
  const admins = await createRequest({ cn: "admin", o: "system:masters" }, keys.node);
  const seed = publicKeyOfSeed(createUserSeed());
  return [
    [await request({ cn: `system:node:${VICTIM}` }), `the name "system:node:${VICTIM}"; only "${NODE.cn}" is allowed`],
    [await request({ cn: "admin" }), `the name "admin"`],
    [await request({}, ["system:masters"]), `the group "system:masters"; only "system:nodes" is allowed`],
    [await request({}, ["system:nodes", "system:masters"]), `the group "system:masters"`],
    [await request({ cn: DNS.cn }), `the name "${DNS.cn}"`],
    [await request({ sans: [...NODE.sans, "192.0.2.1"] }), `the address or host name "192.0.2.1"`],
    [await request({ sans: ["kubernetes.default.svc"] }), `the address or host name "kubernetes.default.svc"`],
    [{ certificates: { admin: admins }, bus: {} }, `may not request the certificate "admin"`],
    [{ certificates: {}, bus: { controllers: seed } }, `may not request the NATS user "controllers"`],
  ];
}

async function expectRejected(send: Send): Promise<void> {
  for (const [requested, named] of await falseRequests()) {
    const { status, body } = await send(requested);
    expect({ status, reason: body.reason, message: body.message }, named).toEqual({
      status: 403,
      reason: "Forbidden",
      message: expect.stringContaining(named) as string,
    });
    expect(body.message).toContain(`node "${NAME}"`);
  }
}

describe("a machine that requests another identity (A24)", () => {
  it("is rejected by the join, which leaves no objects behind", async () => {
    await expectRejected(join);
    expect(await kubectl("get", "configmaps", "-n", "kube-system", "-o", "name")).not.toContain(NAME);
  });

  it("is rejected by the renewal, which only accepts the machine's own certificate", async () => {
    const honest = await request({});
    const joined = await join(honest);
    expect(joined.status, JSON.stringify(joined.body)).toBe(200);
    const own: Identity = { ca: admin.ca, cert: joined.body.certificates.node, key: keys.node };
    await expectRejected(renewAs(own));
    const renewed = await renewAs(own)(honest);
    expect(renewed.status, JSON.stringify(renewed.body)).toBe(200);
    expect(renewed.body.certificates.node).toContain("BEGIN CERTIFICATE");
    // An administrator's certificate does not identify a machine.
    const other = await renewAs({ ca: admin.ca, cert: admin.cert, key: admin.key })(honest);
    expect(other.status).toBe(403);
    expect(other.body.message).toContain('User "admin" is not a node of this cluster');
  });
});

describe("a node's expiring certificates", () => {
  const node = () => now.nodes.find((one) => one.name === RENEWED)!;
  const pki = `/var/lib/trireme/${CLUSTER}/hosts/${RENEWED}/pki`;
  const read = (file: string): string => readFileSync(`${pki}/${file}`, "utf8");
  const shared = sharedFolderOf(`/var/lib/trireme/${CLUSTER}/hosts/server1/pki`);

  /** Returns the serial number of the certificate that the node's agent serves on `port`. */
  function served(port: number): Promise<string> {
    return new Promise((resolve, reject) => {
      const socket = connect({
        host: node().address,
        port,
        rejectUnauthorized: false,
        ALPNProtocols: ["h2", "http/1.1"],
      });
      socket.once("error", reject);
      socket.once("secureConnect", () => {
        resolve(socket.getPeerX509Certificate()!.serialNumber);
        socket.destroy();
      });
    });
  }

  async function metric(name: string): Promise<number> {
    const address = `${node().address}:10250`;
    const page = (await apiRequest(address, towardsNodes(admin, CLUSTER), { method: "GET", path: "/metrics" }))
      .body as string;
    return Number(new RegExp(`^${name} (.*)$`, "m").exec(page)?.[1]);
  }

  const hostIdIn = (cert: X509Certificate): string | undefined => /^OU=(.*)$/m.exec(cert.subject)?.[1];

  /**
   * Reissues the node's certificate so that it is due for renewal (two thirds through its lifetime) in `dueInMs`.
   * Returns its serial number.
   */
  async function replaceCertificate(dueInMs: number): Promise<string> {
    const found = new X509Certificate(read("node.crt"));
    const [identity] = nodeIdentities(RENEWED, node().address) as [NodeIdentity];
    const hostId = hostIdIn(found)!;
    // Certificates are backdated by ten minutes.
    const days = (1.5 * dueInMs + 300_000) / 86_400_000;
    const request = { ...identity, ca: readCa(shared, "node-ca"), ou: hostId, server: true, client: true, days };
    const cert = await sign(request, publicKeyOf(read("node.key")));
    writePrivateFile(`${pki}/node.crt`, cert);
    return new X509Certificate(cert).serialNumber;
  }

  /** Replaces the node's bus credentials with ones that are due for renewal. */
  function replaceBusCredentials(): void {
    const { account } = JSON.parse(readFileSync(`${shared}/bus.json`, "utf8"));
    const { seed } = JSON.parse(read("nats-creds/node.json"));
    const at = Date.now();
    const claims = { name: `node:${RENEWED}`, expires: Math.floor(at / 1000) + 20, ...nodePermissions(RENEWED) };
    const jwt = signUser(claims, publicKeyOfSeed(seed), account, at - 40_000);
    writePrivateFile(`${pki}/nats-creds/node.json`, JSON.stringify({ jwt, seed }));
  }

  it("are renewed and used without restarts, broken streams or a new connection to the bus", async () => {
    await kubectl("create", "namespace", NS);
    await applyText(POD);
    await eventually("the pod is ready", async () => {
      expectThat(isReady(await getJson("pod", "talker", "-n", NS)), "not ready");
    });
    const task = await containerTask(await getJson("pod", "talker", "-n", NS));
    const agent = (await clusterStatus()).nodes.find((one) => one.name === RENEWED)!.pids.agent;
    const connects = await metric('tri_bus_connects_total{result="ok"}');
    expect(connects).toBeGreaterThan(0);
    const first = await Promise.all([served(10250), served(10251)]);
    // Not yet due for renewal: a certificate that is renewed within seconds might never be observed.
    const replaced = await replaceCertificate(3_600_000);
    const count = 12;
    const script = `i=0; while [ $i -lt ${count} ]; do echo $i; sleep 0.5; i=$((i+1)); done; echo done`;
    const exec = tryKubectl(["exec", "-n", NS, "talker", "--", "busybox", "sh", "-c", script]);
    await eventually("the replaced certificate is in use", async () => {
      for (const port of [10250, 10251]) expect([await served(port), port]).toEqual([replaced, port]);
    });
    replaceBusCredentials();
    const ending = await replaceCertificate(DUE_IN_MS);
    await eventually("the renewed certificate is in use", async () => {
      for (const port of [10250, 10251]) {
        const serial = await served(port);
        expectThat(![...first, replaced, ending].includes(serial), `${serial} at ${port}`);
      }
    });
    const renewed = new X509Certificate(read("node.crt"));
    expect(Date.parse(renewed.validTo) - Date.now()).toBeGreaterThan(300 * 86_400_000);
    const { exp } = readClaims(JSON.parse(read("nats-creds/node.json")).jwt);
    expect(exp! * 1000 - Date.now()).toBeGreaterThan(20 * 3_600_000);
    expect(await kubectl("logs", "-n", NS, "talker")).toEqual(expect.any(String));
    const ended = await exec;
    expect([ended.code, ended.stdout.trim().split("\n").length], ended.stderr).toEqual([0, count + 1]);
    expect(await kubectl("exec", "-n", NS, "talker", "--", "busybox", "echo", "again")).toBe("again\n");
    expect((await clusterStatus()).nodes.find((one) => one.name === RENEWED)!.pids.agent).toBe(agent);
    expect(await containerTask(await getJson("pod", "talker", "-n", NS))).toEqual(task);
    expect(await metric("tri_bus_connected")).toBe(1);
    expect(await metric('tri_bus_connects_total{result="ok"}')).toBe(connects);
  });
});
