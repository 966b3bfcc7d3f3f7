/**
 * Goal: `tri certs rotate` replaces all CAs while writes and requests to an application succeed, and waits for machines
 * that are off. Method: the commands of docs/reference/recovery.md, on three servers and two nodes.
 */
import { X509Certificate } from "node:crypto";
import { existsSync, globSync, readFileSync } from "node:fs";
import { get as httpsGet } from "node:https";
import { setTimeout as sleep } from "node:timers/promises";
import { contextSettings, loadKubeconfig } from "@trireme/client";
import { AUTHORITY_FILES, certificatesIn, writePrivateFile } from "@trireme/pki";
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import { CLUSTER, type ClusterStatus, ROOT, kubectlPath } from "../cluster.ts";
import { Machines } from "../machines.ts";
import { type Finished, eventually, must, run, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-ca`;
const DIR = `/var/lib/trireme/${NAME}`;
const CONFIGMAPS = "/api/v1/namespaces/default/configmaps";
const machines = new Machines(NAME);
const read = (path: string): string => readFileSync(path, "utf8");

const APPLICATION = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: data }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 16Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: app, labels: { app: app } }
spec:
  nodeSelector: { kubernetes.io/hostname: node1 }
  containers: [{ name: app, image: "trireme.local/hello:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
---
apiVersion: v1
kind: Service
metadata: { name: app }
spec: { type: NodePort, selector: { app: app }, ports: [{ port: 8080, nodePort: 31877 }] }
`;

async function kubectl(...args: string[]): Promise<string> {
  return must(await kubectlPath(), [`--kubeconfig=${DIR}/admin.kubeconfig`, `--cache-dir=${DIR}/kube-cache`, ...args]);
}

function tri(...args: string[]): Promise<Finished> {
  return run(`${ROOT}/tri`, [...args, "--cluster", NAME], { cwd: ROOT, timeoutMs: 400_000 });
}

function credentialsOf(kubeconfig: string) {
  const { host, port, tls } = contextSettings(loadKubeconfig([kubeconfig]));
  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((pem) => Buffer.from(pem!));
  return { url: `https://${host}:${port}`, tls: { ca: ca!, cert: cert!, key: key! } };
}

/** Repeats `request` until the returned function is called, which returns the failures and the number of attempts. */
function repeat(request: (count: number) => Promise<void>): () => Promise<{ failures: string[]; count: number }> {
  const stopping = new AbortController();
  const result = { failures: [] as string[], count: 0 };
  const done = (async () => {
    while (!stopping.signal.aborted) {
      await request(result.count++).catch((thrown: unknown) => result.failures.push(String(thrown)));
      await sleep(200);
    }
    return result;
  })();
  return () => {
    stopping.abort();
    return done;
  };
}

/** Returns the public keys of all certificates in the files that match a pattern, except the pinned ones of NATS routes. */
function publicKeys(pattern: string): string[] {
  return globSync(`${DIR}/${pattern}.crt`)
    .filter((path) => !path.endsWith("/nats-route.crt"))
    .flatMap((path) => certificatesIn(read(path)))
    .map((cert) => new X509Certificate(cert).publicKey.export({ type: "spki", format: "pem" }).toString());
}

async function expectWorking(): Promise<void> {
  await within(180_000, "the application has its data", async () => {
    expect(await kubectl("exec", "app", "--", "cat", "/data/file")).toBe("kept\n");
  });
  // A new pod needs the scheduler, the agent and the DNS server.
  const name = `new-${Date.now()}`;
  await kubectl("run", name, "--image=trireme.local/hello:1", "--port=8080", "--expose");
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", `pod/${name}`);
  await eventually("the new Service resolves", () =>
    kubectl("exec", name, "--", "nslookup", `${name}.default.svc.cluster.local`),
  );
}

beforeAll(async () => {
  await machines.tri("up", "--servers", "1", "--nodes", "2");
  await machines.tri("up", "--servers", "3", "--nodes", "2");
  writePrivateFile(`${DIR}/application.yaml`, APPLICATION);
  await kubectl("apply", "-f", `${DIR}/application.yaml`);
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pod/app");
  await kubectl("exec", "app", "--", "sh", "-c", "echo kept > /data/file");
}, 300_000);

afterAll(() => machines.purge());

it("replaces all CAs without a failed request", async () => {
  const before = credentialsOf(`${DIR}/admin.kubeconfig`);
  const oldKeys = [...publicKeys("hosts/server*/pki/*"), ...publicKeys("pki/*")];
  const { nodes } = JSON.parse(await machines.tri("status", "-o", "json")) as ClusterStatus;
  const get = async (): Promise<void> => {
    const response = await fetch(`http://${nodes[0]!.address}:31877/`);
    expect(response.status, await response.text()).toBe(200);
  };
  await eventually("the application responds", get);
  let isWatching = false;
  httpsGet(`${before.url}${CONFIGMAPS}?watch=1&timeoutSeconds=1800`, before.tls, (response) => {
    isWatching = true;
    response.on("error", () => (isWatching = false)).resume();
  }).on("error", () => (isWatching = false));
  await eventually("a watch with the old certificate runs", () => expect(isWatching).toBe(true));
  const loads = [
    repeat(get),
    repeat(async () => void (await kubectl("exec", "app", "--", "true"))),
    repeat(async (count) => {
      const { url, tls } = credentialsOf(`${DIR}/admin.kubeconfig`);
      const body = { metadata: { name: `write-${count}` } };
      expect((await apiRequest(url, tls, { method: "POST", path: CONFIGMAPS, body, timeoutMs: 60_000 })).status).toBe(
        201,
      );
    }),
  ];
  const section = read(`${ROOT}/docs/reference/recovery.md`).split("\n## Replacing the certificate authorities\n")[1]!;
  const typed: Finished[] = [];
  for (const line of /```sh\n([^`]+)\n```/.exec(section)![1]!.split("\n")) {
    typed.push(await tri(...line.split("#")[0]!.trim().split(" ").slice(1)));
  }
  const results = await Promise.all(loads.map((stop) => stop()));
  expect(typed).toMatchObject([
    { code: 0 },
    { stdout: expect.stringContaining("a rotation is unfinished") },
    { code: 0 },
  ]);
  expect(results.flatMap(({ failures }) => failures)).toEqual([]);
  for (const { count } of results) expect(count).toBeGreaterThan(3);

  await eventually("the watch is closed", () => expect(isWatching).toBe(false));
  const keys = publicKeys("{pki,hosts/*/pki,hosts/*/pki/shared}/*");
  expect(keys.length).toBeGreaterThan(3 * AUTHORITY_FILES.length);
  expect(keys.filter((key) => oldKeys.includes(key))).toEqual([]);
  const { url, tls } = credentialsOf(`${DIR}/admin.kubeconfig`);
  expect((await apiRequest(url, { ...before.tls, ca: tls.ca }, { method: "GET", path: CONFIGMAPS })).status).toBe(401);
  expect(await kubectl("exec", "app", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")).toBe(
    String(tls.ca),
  );
  expect(await kubectl("get", "pod/app", "-o=jsonpath={.status.containerStatuses[0].restartCount}")).toBe("0");
  await kubectl(`--kubeconfig=${DIR}/hosts/server2/admin.kubeconfig`, "get", "nodes");
  await expectWorking();
}, 600_000);

it("accepts a restarted server, which opens new connections to processes that kept running", async () => {
  await machines.tri("host", "kill", "server3");
  await machines.tri("host", "start", "server3");
  await within(120_000, "server3 serves", () =>
    kubectl(`--kubeconfig=${DIR}/hosts/server3/admin.kubeconfig`, "get", "nodes"),
  );
  for (const path of globSync(`${DIR}/hosts/*/log/nats.log`))
    expect(read(path), path).not.toMatch(/x509|bad certificate/);
}, 200_000);

it("names a node that is off, and continues after a restart of all machines", async () => {
  const before = read(`${DIR}/pki/ca.crt`);
  expect(await tri("certs", "rotate", "--prepare")).toMatchObject({ code: 0 });
  await machines.tri("host", "kill", "node2");
  const paused = await tri("certs", "rotate", "--yes", "--timeout", "15");
  expect(paused.stderr).toContain('node "node2" has not confirmed');
  expect(paused.code).not.toBe(0);
  await machines.tri("down");
  await machines.tri("up");
  expect(await tri("certs", "rotate", "--yes")).toMatchObject({ code: 0 });
  expect(read(`${DIR}/hosts/node2/pki/ca.crt`)).not.toContain(before);
  expect(existsSync(`${DIR}/hosts/server3/pki/shared/rotation.json`)).toBe(false);
  await expectWorking();
}, 900_000);

it("names a server that is off, and finishes after a recovery and after a restore", async () => {
  expect(await tri("certs", "rotate", "--prepare")).toMatchObject({ code: 0 });
  const backup = `${DIR}/unfinished.backup`;
  writePrivateFile(`${backup}.key`, /AGE-SECRET-KEY-1[0-9A-Z]{58}/.exec(await machines.tri("backup", backup))![0]);
  await machines.tri("host", "kill", "server1");
  const paused = await tri("certs", "rotate", "--yes", "--timeout", "5");
  expect(paused.stderr).toContain('server "server1" has not confirmed');
  expect(paused.code).not.toBe(0);
  await machines.tri("host", "kill", "server2");
  // The survivor reports its last leader until an election times out, and a recovery is refused until then.
  await within(60_000, "the majority is lost", async () => {
    expect((await tri("server", "recover")).stderr).toContain("nothing was changed");
  });
  for (const repair of [
    ["server", "recover", "--yes"],
    ["restore", backup, "--recovery-key-file", `${backup}.key`, "--force"],
  ]) {
    expect(await tri(...repair)).toMatchObject({ code: 0 });
    expect(certificatesIn(read(`${DIR}/pki/ca.crt`))).toHaveLength(2);
    expect(await tri("certs", "rotate", "--yes")).toMatchObject({ code: 0 });
    expect(certificatesIn(read(`${DIR}/hosts/node1/pki/ca.crt`))).toHaveLength(1);
    await expectWorking();
  }
}, 1_200_000);
