// The load of the part `clients`: kubectl and helm, from the first node's network. Values are seconds.
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { PORTS, kubeconfigOf } from "@trireme/machine";
import { kubectlPath } from "../../e2e/cluster.ts";
import { must } from "../../e2e/process.ts";
import { Client } from "./client.ts";
import { DIR } from "./hosts.ts";
import { type Job, type Load, type Reading, cpuSecondsOf } from "./load.ts";

const FILE_MB = 50;
/** About 8 MB, so that neither side rotates the log. */
const LOG_LINES = 60_000;
const CHART_OBJECTS = 50;

const POD_SCRIPT = `yes ${"x".repeat(90)} | head -n ${LOG_LINES}; touch /tmp/ready; exec sleep 9999`;
const CONTAINER = {
  name: "main",
  image: "busybox:1.35.0-uclibc",
  command: ["sh", "-c", POD_SCRIPT],
  readinessProbe: { exec: { command: ["test", "-f", "/tmp/ready"] }, periodSeconds: 2 },
};

function writeChart(folder: string): void {
  mkdirSync(join(folder, "templates"), { recursive: true });
  writeFileSync(join(folder, "Chart.yaml"), JSON.stringify({ apiVersion: "v2", name: "bench", version: "1.0.0" }));
  for (let index = 0; index < CHART_OBJECTS; index++) {
    const data = { round: "{{ .Values.round }}", text: randomBytes(2000).toString("hex") };
    const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: `part-${index}` }, data };
    writeFileSync(join(folder, `templates/${index}.yaml`), JSON.stringify(object));
  }
}

export async function* clientLoad({ cluster: { servers, nodes, credentials }, rounds }: Job): Load {
  // The folder is removed with the hosts.
  const home = mkdtempSync(join(DIR, "clients-"));
  const { ca, cert, key } = credentials;
  const files = { ca: Buffer.from(ca), cert: Buffer.from(cert), key: Buffer.from(key) };
  writeFileSync(join(home, "config"), kubeconfigOf("bench", `https://${servers[0]!.address}:${PORTS.https}`, files));
  writeFileSync(join(home, "file"), randomBytes(FILE_MB * 1e6));
  writeChart(join(home, "chart"));
  const env = { HOME: home, KUBECONFIG: "config", PATH: `${dirname(await kubectlPath())}:${process.env["PATH"]}` };
  const shell = (script: string) => must("sh", ["-ec", script], { cwd: home, env, timeoutMs: 300_000 });
  const measure = async (figure: string, script: string): Promise<Reading[]> => {
    const cpuBefore = cpuSecondsOf([...servers, ...nodes]);
    const startedAt = performance.now();
    await shell(script);
    const details = { cpuSeconds: cpuSecondsOf([...servers, ...nodes]) - cpuBefore };
    return [{ figure, value: (performance.now() - startedAt) / 1000, details }];
  };
  const client = new Client(servers[0]!.address, credentials);
  const namespace = await client.createNamespace("bench");
  await client.call("POST", `${namespace}/pods`, { metadata: { name: "pod" }, spec: { containers: [CONTAINER] } });
  await shell("kubectl -n bench wait --for=condition=Ready pod/pod --timeout=4m; helm -n bench install bench chart");
  yield [];
  for (let round = 0; round < rounds; round++) {
    const lines = LOG_LINES.toLocaleString("en");
    yield measure(`kubectl logs, ${lines} lines`, `test $(kubectl -n bench logs pod | wc -l) = ${LOG_LINES}`);
    yield measure(`kubectl cp to a pod, ${FILE_MB} MB`, "kubectl -n bench cp file pod:/tmp/file");
    yield measure(`kubectl cp from a pod, ${FILE_MB} MB`, "kubectl -n bench cp pod:/tmp/file copy; cmp file copy");
    yield measure(`helm upgrade, ${CHART_OBJECTS} objects`, `helm -n bench upgrade bench chart --set round=${round}`);
  }
  yield [];
}
