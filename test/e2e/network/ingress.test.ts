/**
 * Goal: an Ingress gets an address, routes by host and path, serves the certificate from its Secret, and drops no
 * requests during rolling updates and certificate rotation. If a node's proxy is killed, only its in-flight requests
 * fail. An invalid Ingress is reported through events and does not affect other Ingresses.
 */
import { once } from "node:events";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { promisify } from "node:util";
import { Server, ServerCredentials, credentials } from "@grpc/grpc-js";
import { sleep } from "@trireme/base";
import { isAlive, processIdOf } from "@trireme/machine";
import { type Ca, createCa } from "@trireme/pki";
import {
  HealthCheckResponse_ServingStatus,
  type HealthCheckResponse,
  HealthClient,
  type HealthServer,
  HealthService,
} from "@trireme/proto/grpc/health/v1/health";
import { afterAll, beforeAll, expect, it } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import {
  CLUSTER,
  applyText,
  cachedStatus,
  ensureCluster,
  freshNamespace,
  getJson,
  kubectl,
  leaveNamespace,
} from "../cluster.ts";
import { fetchText } from "../http.ts";
import { expectNoneFailed, startLoad, sumOf } from "../load.ts";
import { eventually, expectThat, must, run } from "../process.ts";

const NS = "ingress71";
const HOST = "shop.example";
/** Requests per second for each of the two load generators. The limits allow for slow machines. */
const RATES = { fresh: 75, kept: 75, timeoutMs: 30_000, maxOpen: 50 };
/** Number of keep-alive connections per load generator. */
const KEPT_CONNECTIONS = 50;
const BALANCED_PORT = 8071;
const APP = `
apiVersion: apps/v1
kind: Deployment
metadata: { name: web, namespace: ${NS} }
spec:
  replicas: 2
  selector: { matchLabels: { app: web71 } }
  template:
    metadata: { labels: { app: web71 } }
    spec:
      terminationGracePeriodSeconds: 10
      containers:
        - name: web
          image: trireme.local/hello:1
          ports: [{ name: http, containerPort: 8080 }]
          # A slow pod stays ready.
          readinessProbe: { httpGet: { path: /readyz, port: http }, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 9 }
          resources: { requests: { cpu: 10m, memory: 16Mi } }
---
apiVersion: v1
kind: Service
metadata: { name: web, namespace: ${NS} }
spec: { selector: { app: web71 }, ports: [{ name: http, port: 80, targetPort: http }] }
---
apiVersion: v1
kind: Service
metadata: { name: balanced, namespace: ${NS} }
spec: { type: LoadBalancer, selector: { app: web71 }, ports: [{ port: ${BALANCED_PORT}, targetPort: http }] }
`;
const ingress = (name: string, rule: string, tls = "", annotations = "{}"): string => `
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: ${name}, namespace: ${NS}, annotations: ${annotations} }
spec:
  ${tls}
  rules:
    - ${rule}
      http: { paths: [{ path: /, pathType: Prefix, backend: { service: { name: web, port: { name: http } } } }] }
`;

const secretWith = ({ cert, key }: Ca): string => {
  const encoded = (text: string): string => Buffer.from(text).toString("base64");
  return `{ apiVersion: v1, kind: Secret, type: kubernetes.io/tls, metadata: { name: shop, namespace: ${NS} },
  data: { tls.crt: ${encoded(cert)}, tls.key: ${encoded(key)} } }`;
};

let nodes: string[] = [];

beforeAll(async () => {
  await ensureCluster();
  nodes = (await cachedStatus()).nodes.map(({ address }) => address).toSorted();
  await freshNamespace(NS);
  await applyText(
    [
      APP,
      secretWith(await createCa(HOST)),
      ingress("all", 'host: ""'),
      ingress(
        "faulty",
        'host: "*.faulty.example"',
        "tls: [{ secretName: missing }]",
        '{ nginx.ingress.kubernetes.io/auth-url: "x" }',
      ),
      // Applied last, so that a node that serves this Ingress also serves all earlier Ingresses.
      ingress("shop", `host: ${HOST}`, `tls: [{ hosts: [${HOST}], secretName: shop }]`),
    ].join("\n---\n"),
  );
  await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=120s");
});

afterAll(() => leaveNamespace(NS));

/** Sends an HTTPS request. Returns the status code and the server certificate's subject and issuer. */
function overTls(address: string, host: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const options = {
      host: address,
      servername: host,
      headers: { host },
      rejectUnauthorized: false,
      agent: false,
    } as const;
    const sent = request({ ...options, timeout: 5_000 }, (response) => {
      const { issuer, subject } = (response.socket as TLSSocket).getPeerCertificate();
      resolve(`${response.statusCode} ${subject?.CN} ${issuer.CN}`);
      response.resume();
    });
    sent
      .on("timeout", () => sent.destroy(new Error("no response")))
      .on("error", reject)
      .end();
  });
}

it("every node serves the hosts, with the certificate of the Secret", async () => {
  await eventually("the Ingress has the nodes' addresses", async () => {
    const { status } = await getJson("ingresses", "shop", "-n", NS);
    const addresses = (status.loadBalancer?.ingress ?? []).map(({ ip }: { ip: string }) => ip);
    expectThat(addresses.join() === nodes.join(), addresses.join());
  });
  for (const address of nodes) {
    await eventually(`${address} responds`, async () => {
      expect(await overTls(address, HOST)).toBe(`200 ${HOST} ${HOST}`);
      await fetchText(`http://${address}/`);
    });
  }
});

it("NetworkPolicies deny and admit the proxies of all nodes", async () => {
  const policy = (rules: string): string => `{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy,
  metadata: { name: web, namespace: ${NS} }, spec: { podSelector: {}, ingress: [${rules}] } }`;
  const served = (): Promise<boolean[]> =>
    Promise.all(
      nodes.map((address) =>
        overTls(address, HOST).then(
          (text) => text.startsWith("200"),
          () => false,
        ),
      ),
    );
  await applyText(policy(""));
  await expect.poll(served, { timeout: 60_000 }).not.toContain(true);
  await applyText(
    policy("{ from: [{ namespaceSelector: {}, podSelector: { matchLabels: { app.kubernetes.io/name: ingress } } }] }"),
  );
  await expect.poll(served, { timeout: 60_000 }).not.toContain(false);
  await kubectl("delete", "networkpolicy", "web", "-n", NS);
});

it("a faulty Ingress is closed and has events", async () => {
  await eventually("the proxy and the controller have processed it", async () => {
    expect(await overTls(nodes[0]!, "a.faulty.example")).toMatch(/^503 default/);
    const events = await kubectl("get", "events", "-n", NS, "--field-selector=involvedObject.name=faulty");
    for (const text of ["auth-url has an invalid or unsupported value", "status 503", "Secret missing: not found"]) {
      expect(events).toContain(text);
    }
  });
});

/** Returns the address of this machine in the cluster's network. */
async function ownAddress(): Promise<string> {
  const [route] = JSON.parse(await must("ip", ["-json", "route", "get", nodes[0]!])) as { prefsrc: string }[];
  return route!.prefsrc;
}

/** Returns manifests for an Ingress whose backend Service points at a port on this machine. */
const leadingTo = (ip: string, port: number, name: string, annotations?: string): string =>
  [
    `{ apiVersion: v1, kind: Service, metadata: { name: ${name}, namespace: ${NS} }, spec: { ports: [{ name: http, port: 80 }] } }`,
    `{ apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, endpoints: [{ addresses: [${ip}] }],
  metadata: { name: ${name}, namespace: ${NS}, labels: { kubernetes.io/service-name: ${name} } }, ports: [{ name: http, port: ${port} }] }`,
    ingress(name, `host: ${name}.example`, `tls: [{ hosts: [${name}.example] }]`, annotations).replace(
      "name: web",
      `name: ${name}`,
    ),
  ].join("\n---\n");

it("WebSockets pass through", async () => {
  const host = await ownAddress();
  const server = new WebSocketServer({ host, port: 0 });
  server.on("connection", (socket) => socket.on("message", (data) => socket.send(`echo ${String(data)}`)));
  try {
    await once(server, "listening");
    await applyText(leadingTo(host, (server.address() as AddressInfo).port, "socket"));
    const echo = await eventually("the server responds", async () => {
      const headers = { host: "socket.example" };
      const client = new WebSocket(`wss://${nodes[0]}/`, { headers, rejectUnauthorized: false });
      await once(client, "open");
      client.send("hello");
      const [data] = (await once(client, "message")) as [Buffer];
      client.close();
      return String(data);
    });
    expect(echo).toBe("echo hello");
  } finally {
    server.close();
  }
});

it("gRPC passes through, with streams", async () => {
  const host = await ownAddress();
  const { NOT_SERVING, SERVING } = HealthCheckResponse_ServingStatus;
  const server = new Server();
  server.addService(HealthService, {
    check: (_, respond) => respond(null, { status: SERVING }),
    watch: (call) => {
      call.write({ status: NOT_SERVING });
      call.write({ status: SERVING });
      call.end();
    },
  } satisfies HealthServer);
  const port = await promisify(server.bindAsync.bind(server))(`${host}:0`, ServerCredentials.createInsecure());
  await applyText(leadingTo(host, port, "calls", "{ nginx.ingress.kubernetes.io/backend-protocol: GRPC }"));
  const encrypted = credentials.createSsl(null, null, null, { rejectUnauthorized: false });
  const client = new HealthClient(`${nodes[0]}:443`, encrypted, {
    "grpc.default_authority": "calls.example",
    "grpc.ssl_target_name_override": "calls.example",
  });
  try {
    const statuses = await eventually("the server responds", async () => {
      const seen: HealthCheckResponse_ServingStatus[] = [];
      seen.push(
        await new Promise((resolve, reject) => {
          client.check({ service: "" }, (error, response) =>
            error === null ? resolve(response.status) : reject(error),
          );
        }),
      );
      for await (const one of client.watch({ service: "" })) seen.push((one as HealthCheckResponse).status);
      return seen;
    });
    expect(statuses).toEqual([SERVING, NOT_SERVING, SERVING]);
  } finally {
    client.close();
    server.forceShutdown();
  }
});

/** Kills a node's haproxy and waits until it has exited. Until then the kernel accepts connections for it. */
async function killProxy(node: string): Promise<void> {
  const pids = await must("pgrep", ["-f", `haproxy .*/${CLUSTER}/.*${node}/ingress/`]);
  const processes = pids.split("\n").flatMap((pid) => processIdOf(Number(pid)) ?? []);
  // Ignore the exit code: kill fails if a worker has already exited.
  await run("kill", ["-KILL", ...processes.map(({ pid }) => String(pid))]);
  while (processes.some(isAlive)) await sleep(5);
}

it("rolling updates, a new certificate and the kill of a proxy cause no failed request but those of the killed proxy", async () => {
  const [node] = nodes;
  await eventually("the load balancer responds", () => fetchText(`http://${node}:${BALANCED_PORT}/`));
  const throughIngress = startLoad(`https://${node}/`, RATES);
  const throughBalancer = startLoad(`http://${node}:${BALANCED_PORT}/`, RATES);
  const rollOut = async (): Promise<void> => {
    await kubectl("rollout", "restart", "deployment/web", "-n", NS);
    await kubectl("rollout", "status", "deployment/web", "-n", NS, "--timeout=120s");
  };
  await rollOut();
  await rollOut();
  await applyText(secretWith(await createCa("renewed")));
  await rollOut();
  await eventually("the new certificate is served", async () => {
    expect(await overTls(node!, HOST)).toBe("200 renewed renewed");
  });
  await rollOut();
  const { errors, failed } = sumOf([await throughIngress.results()]);
  expect(failed, errors.join("; ")).toBe(0);
  const updated = rollOut();
  await killProxy((await cachedStatus()).nodes[0]!.name);
  const killedAt = Date.now();
  await updated;
  expectNoneFailed(sumOf([await throughBalancer.stop()]), 200);
  const { fresh, kept } = await throughIngress.stop();
  expect(fresh.ok, "requests through the Ingress").toBeGreaterThan(100);
  const later = fresh.failedSentAt.filter((time) => time > killedAt);
  expect(later, `requests sent after the kill: ${fresh.errors.join("; ")}`).toEqual([]);
  // Each keep-alive connection to the killed proxy may fail one request.
  expect(kept.failed, kept.errors.join("; ")).toBeLessThanOrEqual(KEPT_CONNECTIONS);
});
