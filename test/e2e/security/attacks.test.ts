/**
 * Goal: credentials stolen from one machine give no access to the store's peer port (A5), to other nodes' bus subjects
 * (A23), or to another node's agent through the API (A22, A28). Method: misuse real node and server credentials, check
 * the errors, and verify that nothing has changed.
 */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { type ServiceError, credentials } from "@grpc/grpc-js";
import {
  type PermissionViolation,
  type NatsCredentials,
  ackSubject,
  createNatsBus,
  eventSubject,
  heartbeatCodec,
  heartbeatSubject,
  podsOnNodeSubject,
  sampleCodec,
  sampleSubject,
} from "@trireme/bus";
import { type Hello, PeerServiceClient } from "@trireme/proto/trireme/raft/v1/raft";
import { createCa, issue } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Identity, apiRequest, serverIdentity } from "../api-request.ts";
import {
  adminCredentials,
  type Any,
  applyText,
  CLUSTER,
  type ClusterStatus,
  ensureCluster,
  etcdctl,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
  status,
} from "../cluster.ts";
import { handshake } from "./handshake.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "attacks63";
const VICTIM = "node2";
const ATTACKER = "node1";
/** CPU usage in millicores that exceeds any node's capacity. */
const ABSURD = 777_777;
const POD = `
apiVersion: v1
kind: Pod
metadata: { name: victim, namespace: ${NS} }
spec:
  nodeName: ${ATTACKER}
  terminationGracePeriodSeconds: 0
  containers: [{ name: c, image: "trireme.local/hello:1" }]
`;

let now: ClusterStatus;
let admin: Awaited<ReturnType<typeof adminCredentials>>;

beforeAll(async () => {
  now = await ensureCluster();
  admin = await adminCredentials();
  await freshNamespace(NS);
  await applyText(POD);
});
afterAll(async () => {
  await leaveNamespace(NS);
});

describe("the store's peer port (A5)", () => {
  const server = () => now.servers[0]!;
  const pair = (part: string): Identity => {
    const { cert, key } = serverIdentity(CLUSTER, server().name, part);
    return {
      ca: readFileSync(`/var/lib/trireme/${CLUSTER}/hosts/${server().name}/pki/peer-ca.crt`),
      cert: cert!,
      key: key!,
    };
  };

  it("accepts only certificates of its own CA, which are valid nowhere else", async () => {
    const foreignCa = await createCa("trireme peers");
    const foreign = await issue({
      ca: foreignCa,
      cn: server().name,
      sans: [server().address],
      client: true,
      server: true,
    });
    const node = serverIdentity(CLUSTER, ATTACKER, "node");
    const { address } = server();
    const results = await Promise.all([
      handshake(address, 2380, {}),
      handshake(address, 2380, { cert: foreign.cert, key: foreign.key }),
      handshake(address, 2380, pair("store-apiserver")),
      handshake(address, 2380, { cert: node.cert!, key: node.key! }),
      handshake(address, 2379, pair("peer")),
      handshake(address, 2380, pair("peer")),
    ]);
    const [own, ...others] = results.toReversed();
    for (const one of others) expect(one).toMatch(/^rejected: /);
    expect(own).toBe("accepted");
  });

  it("rejects a certificate used for another member or another cluster, and logs the attempt", async () => {
    // Quote the IDs, which exceed the precision of a JavaScript number.
    const list = (await etcdctl(["member", "list", "-w", "json"])).stdout.replaceAll(/:(\d{16,})/g, ':"$1"');
    const table = JSON.parse(list);
    const [own, target, other] = now.servers.map(({ name }) =>
      table.members.find((member: Any) => member.name === name),
    );
    const hello = (member: Any, clusterId = BigInt(table.header.cluster_id)): Hello => {
      return { clusterId, memberId: BigInt(member.ID), name: member.name, peerUrls: member.peerURLs };
    };
    const clientOf = ({ cert, key }: ReturnType<typeof pair>): PeerServiceClient => {
      const tls = credentials.createSsl(Buffer.from(pair("peer").ca), Buffer.from(key!), Buffer.from(cert!));
      const { address, name } = now.servers[1]!;
      return new PeerServiceClient(`${address}:2380`, tls, { "grpc.ssl_target_name_override": name });
    };
    const client = clientOf(pair("peer"));
    const nats = clientOf(pair("nats-route"));
    const connect = (as: Hello, from = client): Promise<string> =>
      new Promise((resolve) => {
        const stream = from.connect();
        stream.on("data", () => {
          resolve("welcome");
          stream.cancel();
        });
        stream.on("error", (error: ServiceError) => resolve(`${error.code} ${error.details}`));
        stream.write({ hello: as, messages: [] });
      });
    try {
      expect(await connect(hello(own, 1n))).toBe(`7 peer ${own.name} belongs to another cluster`);
      const mismatch = `certificate ${own.name} is not valid for member ${other.name}`;
      expect(await connect(hello(other))).toBe(`7 ${mismatch}`);
      const invented = hello({ ...own, ID: "1", name: `nats:${own.name}` });
      expect(await connect(invented, nats).finally(() => nats.close())).toMatch(/^7 certificate nats:.* is not valid/);
      const itself = `peer ${target.name} has the ID of this member`;
      expect(await connect(hello(target))).toBe(`7 ${itself}`);
      const log = () => readFileSync(`/var/lib/trireme/${CLUSTER}/hosts/${target.name}/log/store.log`, "utf8");
      await eventually("the errors are logged", () => {
        const lines = log()
          .split("\n")
          .filter((line) => line.includes("rejected connection from peer"));
        for (const why of ["belongs to another cluster", mismatch, itself]) {
          expectThat(
            lines.some((line) => line.includes(why)),
            `no log line has "${why}"`,
          );
        }
      });
      // The same messages with correct values are accepted.
      expect(await connect(hello(own))).toBe("welcome");
    } finally {
      client.close();
    }
  });
});

describe("a stolen node's credential on the bus (A23)", () => {
  function busOf(host: string, file: string, certificate: string) {
    const pki = `/var/lib/trireme/${CLUSTER}/hosts/${host}/pki`;
    const read = (name: string): string => readFileSync(`${pki}/${name}`, "utf8");
    return createNatsBus({
      servers: now.servers.map((server) => `${server.address}:4222`),
      tls: () => ({ ca: read("ca.crt"), cert: read(`${certificate}.crt`), key: read(`${certificate}.key`) }),
      credentials: () => JSON.parse(read(`nats-creds/${file}.json`)) as NatsCredentials,
      name: "attacker",
    });
  }

  it("cannot use the subjects and streams of other nodes, and its false reports about them have no effect", async () => {
    const attacker = busOf(ATTACKER, "node", "node");
    const observer = busOf(now.servers[0]!.name, "controllers", "controllers");
    const violations: PermissionViolation[] = [];
    const received: string[] = [];
    try {
      for (const bus of [attacker, observer]) {
        await eventually("connected to NATS", () => expectThat(bus.status() === "connected", bus.status()));
      }
      attacker.onPermissionViolation((one) => void violations.push(one));
      const sequence = Number.parseInt(createHash("sha256").update(NS).digest("hex").slice(0, 8), 16);
      observer.subscribe("tri.v1.heartbeat.>", (payload, subject) => {
        if (heartbeatCodec.decode(payload).sequence === sequence) received.push(subject);
      });
      await observer.flush();
      const beat = heartbeatCodec.encode({ v: 1, node: VICTIM, sequence, startedAtMs: 1 });
      const pub = [
        heartbeatSubject(VICTIM),
        sampleSubject(VICTIM),
        ackSubject("proxy", VICTIM),
        podsOnNodeSubject(VICTIM),
        podsOnNodeSubject(ATTACKER),
        eventSubject({ group: "", resource: "services" }),
        "_INBOX.any",
        "tri.v1.>",
        ">",
      ];
      const streams = [
        podsOnNodeSubject(VICTIM),
        eventSubject({ group: "", resource: "secrets" }),
        eventSubject({ group: "", resource: "configmaps" }),
        eventSubject({ group: "", resource: "pods" }),
        "tri.v1.heartbeat.>",
        "_INBOX.>",
        ">",
      ];
      const leaked: string[] = [];
      for (const subject of streams) {
        attacker.subscribe(subject, (_, from) => leaked.push(from), {
          onPermissionViolation: (one) => void violations.push(one),
        });
      }
      for (const subject of pub) attacker.publish(subject, beat);
      // The attacker may publish to these subjects, but the payloads claim to be from another node.
      attacker.publish(heartbeatSubject(ATTACKER), beat);
      const falseSample = {
        v: 1,
        node: VICTIM,
        atMs: Date.now(),
        windowMs: 1_000,
        cpuMillis: ABSURD,
        memoryBytes: 1,
      } as const;
      attacker.publish(sampleSubject(ATTACKER), sampleCodec.encode({ ...falseSample, pods: {} }));
      await attacker.flush();
      await eventually("an error for each subject", () => {
        const results = new Set(violations.map((one) => `${one.operation} ${one.subject}`));
        const missing = [...pub.map((s) => `publish ${s}`), ...streams.map((s) => `subscribe ${s}`)].filter(
          (one) => !results.has(one),
        );
        expectThat(missing.length === 0, `not rejected: ${missing.join(", ")}`);
      });
      await eventually("its own heartbeat arrives", () => expectThat(received.length > 0, "no heartbeat"));
      expect(received).toEqual([heartbeatSubject(ATTACKER)]);
      expect(leaked).toEqual([]);
      const used = await kubectl("get", "--raw", "/apis/metrics.k8s.io/v1beta1/nodes");
      expect(JSON.parse(used).items.length).toBeGreaterThan(0);
      expect(used).not.toContain(String(ABSURD));
    } finally {
      await attacker.close();
      await observer.close();
    }
  });
});

describe("a node that reports another node's address to the API (A22, A28)", () => {
  const addressOf = (node: string): string => now.nodes.find(({ name }) => name === node)!.address;
  const asAttacker = (method: string, path: string, body: object) =>
    apiRequest(admin.server, serverIdentity(CLUSTER, ATTACKER, "node"), {
      method,
      path,
      body,
      headers: { "content-type": "application/merge-patch+json" },
    });
  const moveTo = (address: string) => {
    const addresses = [
      { type: "InternalIP", address },
      { type: "Hostname", address: ATTACKER },
    ];
    return asAttacker("PATCH", `/api/v1/nodes/${ATTACKER}/status`, { status: { addresses } });
  };

  it("gets no traffic: the API verifies the agent's identity and names the mismatch", async () => {
    await eventually("the pod is Running", async () =>
      expectThat((await getJson("pod", "victim", "-n", NS)).status.phase === "Running", "not yet"),
    );
    const path = `/api/v1/namespaces/${NS}/pods/victim/log`;
    const { server, ...identity } = admin;
    const log = () => apiRequest(server, identity, { method: "GET", path });
    expect((await log()).status).toBe(200);
    for (const nobodys of ["127.0.0.1", "169.254.169.254"]) expect((await moveTo(nobodys)).status).toBe(403);
    // Pause the real agent, which would otherwise correct the reported address immediately.
    const { agent } = (await status()).nodes.find(({ name }) => name === ATTACKER)!.pids;
    process.kill(agent, "SIGSTOP");
    try {
      expect((await moveTo(addressOf(VICTIM))).status).toBe(200);
      // Read the Node to refresh each server's cache. A request to the old address would hang on the frozen agent.
      for (const { endpoints } of now.servers) {
        await apiRequest(endpoints.https, identity, { method: "GET", path: `/api/v1/nodes/${ATTACKER}` });
      }
      const response = await eventually("the API uses the reported address", async () => {
        const one = await log();
        expectThat(one.status === 502, JSON.stringify(one));
        return one;
      });
      expect(response.body.message).toContain(`the server at the address of node "${ATTACKER}" is not its agent`);
      expect(response.body.message).toContain(`its certificate belongs to "system:node:${VICTIM}"`);
    } finally {
      process.kill(agent, "SIGCONT");
      await moveTo(addressOf(ATTACKER));
    }
    await eventually("the log is back", async () => expectThat((await log()).status === 200, "not yet"));
  });
});

describe("the certificates of a server's components", () => {
  const pods = `/api/v1/namespaces/${NS}/pods`;
  const maps = `/api/v1/namespaces/${NS}/configmaps`;
  const account = (name: string, namespace = "kube-system") => ({
    "impersonate-user": `system:serviceaccount:${namespace}:${name}`,
  });
  const send = async (part: string, method: string, path: string, headers: Record<string, string> = {}) => {
    const body = method !== "POST" ? undefined : { metadata: { name: "forged" } };
    const identity = serverIdentity(CLUSTER, now.servers[0]!.name, part);
    return (await apiRequest(admin.server, identity, { method, path: `${path}?dryRun=All`, headers, body })).status;
  };

  it("allow only their own work, and each controller has its own permissions", async () => {
    const results: string[] = [];
    const requests: readonly (readonly [part: string, method: string, path: string, code: number, as?: object])[] = [
      ["controllers", "GET", pods, 200],
      ["controllers", "POST", maps, 403],
      ["controllers", "POST", pods, 403],
      ["controllers", "DELETE", `${pods}/victim`, 403],
      ["controllers", "POST", maps, 201, account("root-ca-cert-publisher")],
      ["controllers", "POST", maps, 403, account("replicaset-controller")],
      ["controllers", "DELETE", `${pods}/victim`, 200, account("node-controller")],
      ["controllers", "DELETE", `${pods}/victim`, 403, account("deployment-controller")],
      ["controllers", "GET", maps, 403, account("default")],
      ["controllers", "POST", maps, 403, account("root-ca-cert-publisher", NS)],
      ["controllers", "POST", maps, 403, { "impersonate-user": "admin", "impersonate-group": "system:masters" }],
      ["controllers", "POST", maps, 403, { "trireme-fence": "scheduler=1" }],
      ["scheduler", "GET", pods, 200],
      ["scheduler", "POST", pods, 403],
      ["scheduler", "GET", `/api/v1/namespaces/${NS}/secrets`, 403],
      ["scheduler", "POST", maps, 403, account("root-ca-cert-publisher")],
      ["nats", "GET", pods, 403],
      ["apiserver-client", "GET", pods, 403],
      ["peer", "GET", pods, 401],
      ["store-apiserver", "GET", pods, 401],
    ];
    for (const [part, method, path, , as] of requests) {
      results.push(`${part} ${method} ${path} ${JSON.stringify(as)} ${await send(part, method, path, { ...as })}`);
    }
    expect(results).toEqual(
      requests.map(([part, method, path, code, as]) => `${part} ${method} ${path} ${JSON.stringify(as)} ${code}`),
    );
  });
});
