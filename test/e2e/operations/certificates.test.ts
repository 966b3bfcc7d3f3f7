/**
 * Goal: a cluster whose certificates are all invalid returns with its data, and strict clients accept the API. Method:
 * processes cannot have clocks of their own, so the test signs all certificates again with dates that are a year off.
 */
import { X509Certificate } from "node:crypto";
import { existsSync, globSync, readFileSync } from "node:fs";
import {
  HOST_RENEW_PATH,
  createHostProof,
  createSigningKey,
  readCa,
  readKeyPair,
  resign,
  sharedFolderOf,
  validityOf,
  writePrivateFile,
} from "@trireme/pki";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { apiRequest } from "../api-request.ts";
import { CLUSTER, type ClusterStatus, ROOT, kubectlPath } from "../cluster.ts";
import { Machines } from "../machines.ts";
import { eventually, must, within } from "../process.ts";

const NAME = `${CLUSTER.slice(0, 14)}-certs`;
const DIR = `/var/lib/trireme/${NAME}`;
const YEAR_MS = 366 * 86_400_000;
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
metadata: { name: app }
spec:
  containers: [{ name: app, image: "trireme.local/hello:1", volumeMounts: [{ name: data, mountPath: /data }] }]
  volumes: [{ name: data, persistentVolumeClaim: { claimName: data } }]
`;

async function kubectl(...args: string[]): Promise<string> {
  return must(await kubectlPath(), [`--kubeconfig=${DIR}/admin.kubeconfig`, `--cache-dir=${DIR}/kube-cache`, ...args]);
}

const leavesOf = (pattern: string): string[] =>
  globSync(`${DIR}/${pattern}/*.crt`).filter((path) => existsSync(path.replace(/crt$/, "key")));

/** Signs certificates again, as if they had been issued `offsetMs` from now. */
async function redate(
  offsetMs: number,
  certificates: readonly string[],
  kubeconfigs: readonly string[],
): Promise<void> {
  const shared = sharedFolderOf(`${DIR}/hosts/server1/pki`);
  const authorities = ["ca", "node-ca", "store-ca", "peer-ca"].map((name) => readCa(shared, name));
  const again = (cert: string): Promise<string> =>
    resign(
      cert,
      authorities.find(({ name }) => new X509Certificate(cert).issuer.endsWith(`CN=${name}`))!,
    );
  vi.setSystemTime(Date.now() + offsetMs);
  try {
    for (const path of certificates) writePrivateFile(path, await again(read(path)));
    for (const path of kubeconfigs) {
      const data = /"client-certificate-data": "(.*)"/.exec(read(path))![1]!;
      writePrivateFile(path, read(path).replace(data, btoa(await again(atob(data)))));
    }
  } finally {
    vi.useRealTimers();
  }
}

async function expectRecovered(): Promise<void> {
  await within(180_000, "all certificates are valid, and the application has its data", async () => {
    const invalid = leavesOf("{pki,hosts/*/pki}").filter((path) => {
      const { fromMs, toMs } = validityOf(read(path));
      return Date.now() < fromMs || Date.now() > toMs;
    });
    expect(invalid).toEqual([]);
    expect(await kubectl("exec", "app", "--", "cat", "/data/file")).toBe("kept\n");
    await kubectl(`--kubeconfig=${DIR}/hosts/server1/admin.kubeconfig`, "get", "nodes");
  });
  // A new pod needs the scheduler, the agent and the DNS server.
  const name = `new-${Date.now()}`;
  await kubectl("run", name, "--image=trireme.local/hello:1", "--port=8080", "--expose");
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", `pod/${name}`);
  await eventually("the new Service resolves", () =>
    kubectl("exec", name, "--", "nslookup", `${name}.default.svc.cluster.local`),
  );
}

async function apiAddress(): Promise<string> {
  return (JSON.parse(await machines.tri("status", "-o", "json")) as ClusterStatus).servers[0]!.address;
}

beforeAll(async () => {
  await machines.tri("up", "--servers", "1", "--nodes", "1");
  writePrivateFile(`${DIR}/application.yaml`, APPLICATION);
  await kubectl("apply", "-f", `${DIR}/application.yaml`);
  await kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pod/app");
  await kubectl("exec", "app", "--", "sh", "-c", "echo kept > /data/file");
}, 300_000);

afterAll(() => machines.purge());

it("passes strict verification", async () => {
  const options = `-x509_strict -verify_return_error -CAfile ${DIR}/pki/ca.crt -connect ${await apiAddress()}:6443`;
  expect(await must("sh", ["-c", `openssl s_client ${options} </dev/null`])).toContain("Verification: OK");
});

it("renews a node only for its own host key", async () => {
  const url = `https://${await apiAddress()}:6443`;
  const renew = async (name: string, key: string): Promise<number> => {
    const body = { name, ...createHostProof("{}", key) };
    const anonymous = { ca: readFileSync(`${DIR}/pki/ca.crt`) };
    return (await apiRequest(url, anonymous, { method: "POST", path: HOST_RENEW_PATH, body })).status;
  };
  const own = read(`${DIR}/hosts/node1/pki/host.key`);
  expect(await renew("node1", own)).toBe(200);
  expect(await renew("node1", await createSigningKey())).toBe(401);
  expect(await renew("server1", own)).toBe(401);
  expect(await renew("unknown", own)).toBe(401);
});

it("starts after all certificates have expired", async () => {
  await machines.tri("down");
  await redate(-YEAR_MS, leavesOf("{pki,hosts/*/pki}"), globSync(`${DIR}/{.,hosts/*}/admin.kubeconfig`));
  const section = read(`${ROOT}/docs/reference/recovery.md`).split("\n## Expired certificates\n")[1]!;
  await machines.tri(.../```sh\ntri (.+)\n```/.exec(section)![1]!.split(" "));
  await expectRecovered();
}, 500_000);

it.each([
  ["back", YEAR_MS],
  ["forward", -YEAR_MS],
])(
  "recovers without a restart when the clock jumps %s by a year",
  async (_, offsetMs) => {
    await redate(offsetMs, leavesOf("hosts/*/pki"), [`${DIR}/hosts/server1/admin.kubeconfig`]);
    await expectRecovered();
  },
  400_000,
);

it("ends the administrators' certificates with their streams, and gives root a new one", async () => {
  const onServer = `--data-dir=${DIR}/hosts/server1`;
  const { nodes } = JSON.parse(await machines.tri("status", "-o", "json")) as ClusterStatus;
  const { cert, key } = readKeyPair(`${DIR}/pki`, "admin");
  const stolen = { ca: readFileSync(`${DIR}/pki/node-ca.crt`), cert: Buffer.from(cert), key: Buffer.from(key) };
  const atAgent = async (): Promise<number> =>
    (await apiRequest(`https://${nodes[0]!.address}:10250`, stolen, { method: "GET", path: "/pods" })).status;
  expect(await atAgent()).toBe(200);
  let hasEnded = false;
  void kubectl("exec", "app", "--", "sh", "-c", "touch /data/open; sleep 900").catch(() => (hasEnded = true));
  await eventually("the exec is open", () => kubectl("exec", "app", "--", "ls", "/data/open"));
  expect(await machines.tri("user", "list")).toMatch(/^admin +certificate +\w{20} /m);

  await machines.tri("user", "revoke", "admin");
  await within(20_000, "the exec has ended, and the agent refuses", async () => {
    expect([hasEnded, await atAgent()]).toEqual([true, 403]);
  });
  const asRoot = () => kubectl(`--kubeconfig=${DIR}/hosts/server1/admin.kubeconfig`, "get", "--raw", "/api");
  await expect(asRoot()).rejects.toThrow("logged in");
  await must(`${ROOT}/tri`, ["kubeconfig", "--renew", "--cluster=local", onServer]);
  await asRoot();
  await machines.tri("kubeconfig", "--renew");
  await kubectl("get", "nodes");
  expect(await machines.tri("audit", "revocations")).toContain("revocations/admin");
}, 200_000);
