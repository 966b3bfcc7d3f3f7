/**
 * Goal: each trust relationship in docs/reference/internals/trust.md is enforced. A node's certificate is not accepted as a server's,
 * certificates issued on join contain only verified names and addresses, and of two conflicting joins exactly one
 * succeeds. Method: uses certificates stolen from a running node or forged with the node CA's key, and simulates
 * machines by sending join requests.
 */
import { X509Certificate } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, request } from "node:https";
import { connect } from "node:net";
import { credentials } from "@grpc/grpc-js";
import { SERVICES } from "@trireme/api";
import { createApiClient } from "@trireme/client";
import { connect as connectGrpc } from "@trireme/grpc-client";
import { joinCluster } from "@trireme/machine";
import {
  GRPC_TO_ADDRESS,
  type HostRole,
  JOIN_PATH,
  RENEW_PATH,
  STORAGE_FORMAT,
  TOKEN_SECRET_TYPE,
  type TokenData,
  checkAgent,
  createJoinToken,
  createRequest,
  createSigningKey,
  fingerprintOf,
  formatJoinToken,
  hostRecordName,
  issue,
  joinSecretHash,
  nodeIdentities,
  publicKeyOf,
  readCa,
  sharedFolderOf,
  sign,
  tokenSecretName,
} from "@trireme/pki";
import { NodeServiceClient } from "@trireme/proto/trireme/node/v1/node";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type Identity, apiRequest, serverIdentity } from "../api-request.ts";
import {
  type Any,
  CLUSTER,
  type ClusterStatus,
  adminCredentials,
  ensureCluster,
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { handshake } from "./handshake.ts";

/** Names of test machines; their records are deleted at the end. */
const GUEST = "guest67";
const ATTACKER = "node1";
const SYSTEM = "/api/v1/namespaces/kube-system";
/** Join token Secrets to delete after the tests. */
const tokens: string[] = [];

let now: ClusterStatus;
let admin: Awaited<ReturnType<typeof adminCredentials>>;
const server = () => now.servers[0]!;
const attacker = () => now.nodes.find(({ name }) => name === ATTACKER)!;
const stolen = (part = "node"): Identity => serverIdentity(CLUSTER, ATTACKER, part);
const pkiOf = (host: string): string => `/var/lib/trireme/${CLUSTER}/hosts/${host}/pki`;

beforeAll(async () => {
  now = await ensureCluster();
  admin = await adminCredentials();
});
afterAll(async () => {
  const { body } = await apiRequest(admin.server, admin, { method: "GET", path: `${SYSTEM}/configmaps` });
  const names = (body.items as Any[]).map(({ metadata }) => metadata.name as string);
  const guests = names.filter((name) => name.startsWith(hostRecordName(GUEST)));
  const paths = [...guests.map((name) => `configmaps/${name}`), ...tokens.map((name) => `secrets/${name}`)];
  for (const path of paths) await apiRequest(admin.server, admin, { method: "DELETE", path: `${SYSTEM}/${path}` });
});

/** Issues a certificate with an apiserver's names and addresses, signed by the node CA. */
async function forged(): Promise<Identity> {
  const ca = readCa(sharedFolderOf(pkiOf(server().name)), "node-ca");
  const sans = ["127.0.0.1", "localhost", "kubernetes", "10.96.0.1", ...now.servers.map(({ address }) => address)];
  const pair = await issue({ ca, cn: "kube-apiserver", o: "system:masters", sans, server: true, client: true });
  return { ca: admin.ca, ...pair };
}

describe("a false server with a node's certificate at an API address", () => {
  it.each([
    ["stolen", async () => stolen()],
    ["forged", forged],
  ])("is rejected by all API clients, which send it no data (%s)", async (_, identity) => {
    const { cert, key } = await identity();
    const received: string[] = [];
    const fake = createServer({ cert, key }, (request, response) => {
      received.push(`${request.method} ${request.url}`);
      response.end(request.url === "/trireme/v1/ca" ? admin.ca : "{}");
    });
    await new Promise<void>((resolve) => fake.listen(0, "127.0.0.1", resolve));
    const address = `127.0.0.1:${(fake.address() as { port: number }).port}`;
    try {
      const seen = await tryKubectl(["get", "--raw", "/version", "--server", `https://${address}`]);
      expect([seen.code, seen.stderr]).toEqual([1, expect.stringMatching(/x509|certificate/)]);
      const client = createApiClient({ servers: [address], ...admin, userAgent: "test" });
      await expect(client.raw("GET", "/version")).rejects.toThrow(/certificate/);
      client.close();
      const { id, secret } = createJoinToken(fingerprintOf(admin.ca));
      const token = formatJoinToken({ caHash: fingerprintOf(admin.ca), id, secret });
      const dir = mkdtempSync(`/tmp/${GUEST}-`);
      onTestFinished(() => rmSync(dir, { recursive: true }));
      const host = { name: GUEST, role: "node", address: "127.0.0.1", dir, cgroup: "/" } as const;
      await expect(joinCluster(host, { join: `https://${address}`, token })).rejects.toThrow(/certificate/);
      // The CA is public. Clients compare it with the hash in the token.
      expect(received.filter((line) => line !== "GET /trireme/v1/ca")).toEqual([]);
    } finally {
      fake.close();
    }
  });
});

interface Guest {
  readonly name: string;
  readonly address: string;
  readonly role?: HostRole;
  readonly token: string;
  readonly replace?: string;
  readonly at?: string;
  readonly storageFormat?: number;
}

/** Creates a token like `tri token create`, without starting a process. */
async function newToken(grants: Pick<TokenData, "replace" | "address"> = {}, role: HostRole = "node"): Promise<string> {
  const { id, secret } = createJoinToken(fingerprintOf(admin.ca));
  const stringData: TokenData = {
    "token-id": id,
    "token-secret-hash": joinSecretHash(secret),
    "usage-trireme-join": role,
    ...grants,
    expiration: new Date(Date.now() + 300_000).toISOString(),
  };
  const body = { metadata: { name: tokenSecretName(id) }, type: TOKEN_SECRET_TYPE, stringData };
  const made = await apiRequest(admin.server, admin, { method: "POST", path: `${SYSTEM}/secrets`, body });
  expect(made.status, JSON.stringify(made.body)).toBe(201);
  tokens.push(tokenSecretName(id));
  return `${id}.${secret}`;
}

/** Deletes a machine's record like `tri node remove`. A missing record is ignored. */
async function forget(name: string): Promise<void> {
  await apiRequest(admin.server, admin, { method: "DELETE", path: `${SYSTEM}/configmaps/${hostRecordName(name)}` });
}

/** Joins as a new machine. */
async function join({
  name,
  address,
  role = "node",
  token,
  replace,
  at,
  storageFormat = STORAGE_FORMAT,
}: Guest): Promise<{ status: number; body: Any }> {
  const key = await createSigningKey();
  const certificates: Record<string, string> = {};
  for (const { file, cn, o, sans } of role === "node" ? nodeIdentities(name, address) : []) {
    certificates[file] = await createRequest({ cn, o, sans }, key);
  }
  const host = await createRequest({ cn: name }, key);
  const fields = { token, role, name, address, host, storageFormat, certificates, bus: {} };
  const body = replace === undefined ? fields : { ...fields, replace };
  const joined = await apiRequest(at ?? admin.server, { ca: admin.ca }, { method: "POST", path: JOIN_PATH, body });
  return { ...joined, body: { ...joined.body, key } };
}

describe("a join", () => {
  /** The source address of this test's connections. */
  const own = (): string => server().address.replace(/\d+$/, "254");

  it.each(["server", "node"] as const)("of a %s of 0.4.0 is rejected", async (role) => {
    const guest = { name: GUEST, address: own(), role, at: server().endpoints.https, storageFormat: 7 };
    const { status, body } = await join({ ...guest, token: await newToken({}, role) });
    expect([status, body.message]).toEqual([409, expect.stringContaining("runs Trireme 0.4.0 or earlier")]);
  });

  it("takes over a machine's name only with a token that an administrator created for it", async () => {
    const { address } = attacker();
    const grabs: Guest[] = [
      { name: ATTACKER, address, replace: ATTACKER, token: await newToken({ address: address }) },
      { name: ATTACKER, address: own(), replace: ATTACKER, token: await newToken() },
      { name: GUEST, address, replace: ATTACKER, token: await newToken({ address: address }) },
      { name: server().name, address: own(), replace: server().name, token: await newToken() },
      {
        name: GUEST,
        address: server().address,
        replace: server().name,
        token: await newToken({ address: server().address }),
      },
    ];
    for (const grab of grabs) {
      const { status, body } = await join({ ...grab, at: server().endpoints.https });
      expect([status, body.message], JSON.stringify(grab)).toEqual([403, expect.stringContaining("--replace")]);
    }
    const first = await join({
      name: `${GUEST}-r`,
      address: own(),
      token: await newToken(),
      at: server().endpoints.https,
    });
    expect(first.status, first.body.message).toBe(200);
    const text = (await triOk("token", "create", "--replace", `${GUEST}-r`)).trim();
    const token = text.split(".").slice(2).join(".");
    const next = await join({ name: `${GUEST}-r`, address: own(), token, at: server().endpoints.https });
    expect(next.status, next.body.message).toBe(200);
    // The replaced machine's certificate is no longer accepted.
    const old = { ca: admin.ca, cert: first.body.certificates.node, key: first.body.key };
    const renewed = await apiRequest(server().endpoints.https, old, { method: "POST", path: RENEW_PATH, body: {} });
    expect([renewed.status, renewed.body.message]).toEqual([
      403,
      expect.stringContaining("was replaced by another machine"),
    ]);
  });

  it("signs only names and addresses that belong to the machine", async () => {
    const address = own();
    const wrong: [Omit<Guest, "token">, RegExp][] = [
      [{ name: GUEST, address: "192.0.2.67" }, /connection comes from .* --address 192.0.2.67/],
      [{ name: "kubernetes", address }, /the name .* reserved for the apiserver/],
      [{ name: "localhost", address }, /the name .* reserved for the apiserver/],
    ];
    for (const [guest, why] of wrong) {
      const { status, body } = await join({ ...guest, token: await newToken(), at: server().endpoints.https });
      expect([status >= 400 && status < 500, body.message]).toEqual([true, expect.stringMatching(why)]);
    }
    // These addresses are rejected even with a token issued for the address.
    const taken = ["10.96.0.1", "10.244.0.1", "127.0.0.1", "0.0.0.0", "169.254.1.1", "224.0.0.1", "255.255.255.255"];
    for (const one of [...taken, server().address, attacker().address]) {
      const { status, body } = await join({ name: GUEST, address: one, token: await newToken({ address: one }) });
      expect(status >= 400 && status < 500, `${one}: ${body.message}`).toBe(true);
    }
  });

  it("admits exactly one of two conflicting machines", async () => {
    const one = server().endpoints.https;
    const two = now.servers.at(-1)!.endpoints.https;
    const a = "192.0.2.71";
    const b = "192.0.2.72";
    const tokenOf = (address: string, role: HostRole = "node") => newToken({ address }, role);
    const race = async (name: string, guests: readonly Omit<Guest, "at">[]): Promise<void> => {
      const responses = await Promise.all(guests.map((guest, i) => join({ ...guest, at: i % 2 === 0 ? one : two })));
      const results = responses.map(({ status, body }) => `${status} ${body.message ?? ""}`);
      expect(
        responses.filter(({ status }) => status === 200),
        `${name}: ${results.join("; ")}`,
      ).toHaveLength(1);
      expect(
        responses.every(({ status }) => [200, 401, 409].includes(status)),
        results.join("; "),
      ).toBe(true);
    };
    for (let round = 0; round < 2; round++) {
      const name = `${GUEST}-${round}`;
      await race("one name", [
        { name: `${name}-n`, address: a, token: await tokenOf(a) },
        { name: `${name}-n`, address: b, token: await tokenOf(b) },
      ]);
      await forget(`${name}-n`);
      await race("one address", [
        { name: `${name}-a`, address: a, token: await tokenOf(a) },
        { name: `${name}-b`, address: a, token: await tokenOf(a) },
      ]);
      await forget(`${name}-a`);
      await forget(`${name}-b`);
      const token = await tokenOf(a);
      await race("one token", [
        { name: `${name}-t`, address: a, token },
        { name: `${name}-u`, address: a, token },
      ]);
      await forget(`${name}-t`);
      await forget(`${name}-u`);
    }
  });
});

describe("a removed machine", () => {
  it("is rejected at once, and its open watches end", async () => {
    const { https } = server().endpoints;
    const name = `${GUEST}-gone`;
    const joined = await join({ name, address: "192.0.2.73", token: await newToken({ address: "192.0.2.73" }) });
    expect(joined.status, joined.body.message).toBe(200);
    const own: Identity = { ca: admin.ca, cert: joined.body.certificates.node, key: joined.body.key };
    const get = { method: "GET", path: "/api/v1/nodes" };
    expect((await apiRequest(https, own, get)).status).toBe(200);
    const [host, port] = https.replace("https://", "").split(":");
    const path = "/api/v1/nodes?watch=true&resourceVersion=0";
    const ended = new Promise<number>((resolve, reject) => {
      const watch = request({ host, port, path, agent: false, ...own }, (response) => {
        response.resume().once("data", () => void forget(name).catch(reject));
        response.once("end", () => resolve(response.statusCode ?? 0));
      });
      watch.once("error", reject).end();
    });
    expect(await ended).toBe(200);
    const rejected = await apiRequest(https, own, get);
    expect([rejected.status, rejected.body.message]).toEqual([403, expect.stringContaining("was removed")]);
  });
});

describe("a node certificate that is signed by the API's CA", () => {
  const node = () => now.nodes.at(-1)!;
  const read = (file: string): string => readFileSync(`${pkiOf(node().name)}/${file}`, "utf8");

  it("is rejected", async () => {
    const { address, name } = node();
    const ca = readCa(sharedFolderOf(pkiOf(server().name)), "ca");
    const ou = /^OU=(.*)$/m.exec(new X509Certificate(read("node.crt")).subject)![1]!;
    const subject = { ca, cn: `system:node:${name}`, o: "system:nodes", ou, sans: [address, "127.0.0.1", name] };
    const old = await sign({ ...subject, server: true, client: true }, publicKeyOf(read("node.key")));
    const get = { method: "GET", path: `/api/v1/nodes/${name}` };
    const use = () => apiRequest(server().endpoints.https, { ca: admin.ca, cert: old, key: read("node.key") }, get);
    const rejected = await use();
    expect([rejected.status, rejected.body.message]).toEqual([403, expect.stringContaining("is not from the node CA")]);
  });
});

describe("the trust relations:", () => {
  const get = async (address: string, identity: Identity, path: string): Promise<number> =>
    (await apiRequest(address, identity, { method: "GET", path })).status;

  it("API: a node certificate only identifies a node, and the node CA signs no other identity", async () => {
    const { https, metrics } = server().endpoints;
    expect(await get(https, stolen(), `/api/v1/nodes/${ATTACKER}`)).toBe(200);
    expect(await get(https, stolen("dns"), "/api/v1/services")).toBe(200);
    expect(await get(https, stolen(), "/api/v1/namespaces/kube-system/secrets")).toBe(403);
    const forgery = await forged();
    for (const address of [https, metrics]) expect(await get(address, forgery, "/metrics")).toBe(401);
    const grpc = (identity: Identity): Promise<string> => {
      const { cert, key } = identity;
      const tls = { ca: admin.ca, cert: Buffer.from(cert!), key: Buffer.from(key!) };
      const client = connectGrpc({ servers: [server().endpoints.grpc.replace("https://", "")], ...tls });
      const list = client.resource(SERVICES, "default").list();
      return list
        .then(
          () => "ok",
          (error: Error) => error.message,
        )
        .finally(() => client.close());
    };
    expect(await grpc(stolen("dns"))).toBe("ok");
    expect(await grpc(forgery)).toContain("issued by the node CA must identify a node");
  });

  it("keys of servers are given only to servers", async () => {
    const { https } = server().endpoints;
    for (const path of ["/trireme/v1/sealing/ring", "/trireme/v1/token-keys/ring"]) {
      expect(await get(https, serverIdentity(CLUSTER, server().name, "apiserver-client"), path)).toBe(200);
      for (const other of [admin, stolen(), stolen("dns")]) expect(await get(https, other, path), path).toBe(403);
      expect(await get(https, await forged(), path)).toBe(401);
    }
  });

  it("store, its peers and the NATS routes accept only servers", async () => {
    const { address, name } = server();
    const { cert, key } = stolen();
    const route = serverIdentity(CLUSTER, name, "nats-route");
    const api = serverIdentity(CLUSTER, name, "apiserver-client");
    for (const port of [2379, 2380, 6222]) {
      for (const other of [{}, { cert, key }, { cert: api.cert!, key: api.key! }]) {
        expect(await handshake(address, port, { ALPNProtocols: [], ...other }), `${port}`).toMatch(/^rejected/);
      }
    }
    expect(await handshake(address, 6222, { ALPNProtocols: [], cert: route.cert!, key: route.key! })).toBe("accepted");
  });

  it("NATS accepts client certificates of both CAs", async () => {
    const { address } = server();
    /** Reads the plain-text line that begins a NATS connection, then starts TLS. */
    const client = async (identity: Partial<Identity>, timeoutMs?: number): Promise<string> => {
      const socket = connect(4222, address);
      await new Promise((resolve) => socket.once("data", resolve));
      return handshake(address, 4222, { socket, ALPNProtocols: [], ...identity }, timeoutMs);
    };
    const { cert, key } = stolen("dns");
    expect(await client({ cert: cert!, key: key! }, 2_000)).not.toMatch(/^rejected/);
    expect(await client({})).toMatch(/^rejected/);
    const peer = serverIdentity(CLUSTER, server().name, "peer");
    expect(await client({ cert: peer.cert!, key: peer.key! })).toMatch(/^rejected/);
  });

  it("agents accept only apiservers, which verify agents with the node CA", async () => {
    const { address } = attacker();
    const nodeCa = readFileSync(`${pkiOf(server().name)}/node-ca.crt`);
    const logs = async ({ cert, key }: Identity): Promise<string> => {
      const client = new NodeServiceClient(
        `${address}:10251`,
        credentials.createSsl(nodeCa, Buffer.from(key!), Buffer.from(cert!), {
          checkServerIdentity: (_, certificate) => checkAgent(attacker().name, address, certificate),
        }),
        GRPC_TO_ADDRESS,
      );
      return new Promise<string>((resolve) => {
        const stream = client.logs({ namespace: "x", pod: "x", container: "x" } as Any);
        stream.on("error", (error: Any) => resolve(`${error.code} ${error.details}`));
        stream.on("end", () => resolve("ended"));
        stream.resume();
      }).finally(() => client.close());
    };
    expect(await logs(serverIdentity(CLUSTER, server().name, "apiserver-client"))).toMatch(/^5 /);
    expect(await logs(admin)).toBe("7 only system:apiservers may call a node's agent");
    expect(await logs(stolen())).toMatch(/^14 /);
    for (const page of [`${address}:10250`, `${address}:9153`]) {
      expect(await get(page, { ...admin, ca: nodeCa }, "/metrics")).toBe(200);
      expect(await get(page, { ...stolen(), ca: nodeCa }, "/metrics")).toBe(401);
      await expect(get(page, admin, "/metrics")).rejects.toThrow(/certificate|issuer/);
    }
  });

  it("the balancer forwards the certificate of an apiserver", async () => {
    expect(await get(admin.server, admin, "/readyz")).toBe(200);
    await expect(
      get(admin.server, { ca: readFileSync(`${pkiOf(server().name)}/node-ca.crt`) }, "/readyz"),
    ).rejects.toThrow();
  });
});
