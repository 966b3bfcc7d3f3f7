/** The project of `tri cluster verify`: a web server on each node, from an image that all nodes have. */
import {
  DAEMONSETS,
  type DaemonSet,
  type KubeObject,
  NAMESPACES,
  PODS,
  type Pod,
  SERVICES,
  type Service,
  VERIFY_LABEL,
  isPodReady,
} from "@trireme/api";
import { ignoring, pollUntil, untilAborted } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { ignoreNotFound } from "../../shared/access/access.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { exec } from "../../kubectl/pods/exec.ts";
import { type Cluster, readyNodes } from "./cluster.ts";

/** The name of the project and its namespace. */
export const PROJECT = "trireme-verify";
/** The name of the web servers and their Service. */
export const WEB = "web";

const START = { intervalMs: 500, timeoutMs: 120_000 };
const REMOVAL = { intervalMs: 500, timeoutMs: 120_000 };
const MAX_OUTPUT = 64 * 1024;

export const CONTAINER = { name: "main", image: "trireme.local/hello:1" };
/** Tolerates all taints, so that no node is left out. */
export const ON_ANY_NODE = {
  tolerations: [{ operator: "Exists" as const }],
  automountServiceAccountToken: false,
  terminationGracePeriodSeconds: 1,
};

/** Creates the empty project, in place of one that an earlier run has left. Returns its namespace. */
export async function createProject(client: ApiClient): Promise<KubeObject> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  const found = await ignoreNotFound(namespaces.get(PROJECT));
  if (found !== undefined) {
    if (found.metadata.labels?.[VERIFY_LABEL] === undefined) {
      throw cliError("conflict", `the namespace ${PROJECT} was not created by this command, and is left as it is`, {
        fix: "deploy that project under another name",
      });
    }
    await removeProject(client, found);
  }
  // The cluster's default may be `restricted`, and ping needs root.
  const labels = { [VERIFY_LABEL]: "true", "pod-security.kubernetes.io/enforce": "baseline" };
  return namespaces.create({ metadata: { name: PROJECT, labels } });
}

/** Deletes the namespace with all that it contains, unless another run has replaced it. */
export async function removeProject(client: ApiClient, { metadata: { uid = "" } }: KubeObject): Promise<void> {
  const namespaces = client.resource<KubeObject>(NAMESPACES);
  await ignoring(["NotFound", "Conflict"], namespaces.delete(PROJECT, { preconditions: { uid } }));
  await pollUntil(async () => (await ignoreNotFound(namespaces.get(PROJECT)))?.metadata.uid !== uid, {
    ...REMOVAL,
    message: `the namespace ${PROJECT} is still being deleted`,
    fix: "the cluster completes that once all nodes are ready; see `tri status`",
  });
}

/** Starts the web servers, and returns the pod of each ready node. */
export async function deployWeb(cluster: Cluster): Promise<Pod[]> {
  const { client } = cluster;
  const labels = { app: WEB };
  const container = { ...CONTAINER, readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 } };
  // A pod on a node that is down could not be removed, and nor could the project.
  const nodeSelectorTerms = readyNodes(cluster).map((name) => ({
    matchFields: [{ key: "metadata.name", operator: "In" as const, values: [name] }],
  }));
  const affinity = { nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } } };
  const template = { metadata: { labels }, spec: { ...ON_ANY_NODE, affinity, containers: [container] } };
  await client
    .resource<DaemonSet>(DAEMONSETS, PROJECT)
    .create({ metadata: { name: WEB }, spec: { selector: { matchLabels: labels }, template } });
  await client
    .resource<Service>(SERVICES, PROJECT)
    .create({ metadata: { name: WEB }, spec: { selector: labels, ports: [{ port: 80, targetPort: 8080 }] } });
  return Promise.all(readyNodes(cluster).map((node) => readyPod(cluster, WEB, node)));
}

/** Waits for a ready pod with the label `app`, on one node or on any. Throws with the state of the pod. */
export async function readyPod({ client, signal }: Cluster, app: string, node?: string): Promise<Pod> {
  const selectors = { labelSelector: `app=${app}`, ...(node && { fieldSelector: `spec.nodeName=${node}` }) };
  let pods: readonly Pod[] = [];
  const findReady = async (): Promise<Pod | undefined> => {
    pods = (await client.resource<Pod>(PODS, PROJECT).list(selectors)).items;
    return pods.find((pod) => isPodReady(pod) && pod.metadata.deletionTimestamp === undefined);
  };
  const ready = await pollUntil(findReady, { ...START, signal });
  if (ready !== undefined) return ready;
  throw cliError("not-ready", `the pod "${app}" has not started on ${node ?? "any node"}: ${stateOf(pods[0])}`, {
    fix: node === undefined ? "see `tri status`" : `see \`tri why node/${node}\`, and run \`tri doctor\` on that node`,
  });
}

/** Returns why a pod is not running. */
export function stateOf(pod: Pod | undefined): string {
  if (pod === undefined) return "no controller has created it";
  const { conditions = [], containerStatuses = [], message } = pod.status ?? {};
  const waiting = containerStatuses[0]?.state?.waiting;
  const condition = conditions.find((one) => one.status === "False" && one.message);
  return waiting?.message ?? waiting?.reason ?? message ?? condition?.message ?? "its node has reported nothing";
}

/** Runs a shell script in a pod of the project, and returns its output. Throws if the script fails. */
export async function runIn({ client, signal }: Cluster, pod: Pod, script: string): Promise<string> {
  let output = "";
  const keep = (data: Buffer): void => {
    output = (output + data.toString()).slice(0, MAX_OUTPUT);
  };
  const streams = { stdout: keep, stderr: keep };
  const running = exec(client, { pod, container: CONTAINER.name }, ["/bin/sh", "-ec", script], streams);
  const code = await untilAborted(running, signal);
  if (code === 0) return output.trim();
  const node = pod.spec.nodeName;
  throw cliError("exec-failed", `a command in the pod on ${node} has exited with ${code}: ${output.trim()}`, {
    fix: `run \`tri doctor\` on ${node}`,
  });
}
