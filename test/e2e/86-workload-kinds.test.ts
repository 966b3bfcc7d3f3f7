/**
 * Goal: Jobs, DaemonSets and StatefulSets work as in Kubernetes. Method: one object of each kind, created as a new user
 * would, and checked until it is complete.
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import {
  type Any,
  applyText,
  cachedStatus,
  ensureCluster,
  freshNamespace,
  getJson,
  inHost,
  kubectl,
  livePods,
  tryKubectl,
} from "./cluster.ts";
import { expectThat, eventually } from "./process.ts";

const NS = "kinds";

describe.concurrent("other workload kinds:", () => {
  beforeAll(async () => {
    await ensureCluster();
    await freshNamespace(NS);
  });
  afterAll(async () => {
    const gone = await tryKubectl(["delete", "namespace", NS, "--ignore-not-found", "--timeout=60s"]);
    expect(gone.code).toBe(0);
  });

  it("a Job from kubectl create completes, and kubectl wait returns", async () => {
    await kubectl("create", "job", "once", "-n", NS, "--image=trireme.local/hello:1", "--", "busybox", "true");
    await kubectl("wait", "--for=condition=complete", "job/once", "-n", NS, "--timeout=90s");
    expect(await kubectl("get", "jobs", "once", "-n", NS)).toMatch(
      /NAME +STATUS +COMPLETIONS +DURATION +AGE\nonce +Complete +1\/1/,
    );
    const { items } = await getJson("pods", "-n", NS, "-l", "job-name=once");
    expect(items.map((pod: { status: { phase: string } }) => pod.status.phase)).toEqual(["Succeeded"]);
    await kubectl("delete", "job", "once", "-n", NS);
    await eventually("its pods go with it", async () => {
      expectThat((await getJson("pods", "-n", NS, "-l", "job-name=once")).items.length === 0, "still there");
    });
  });

  it("a Job fails after its backoff limit, runs indexes in parallel, and is deleted after its TTL", async () => {
    const job = (name: string, spec: string, script: string): string => `
apiVersion: batch/v1
kind: Job
metadata: { name: ${name}, namespace: ${NS} }
spec:
  ${spec}
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: c, image: "trireme.local/hello:1", command: [busybox, sh, -c, '${script}'] }]
---`;
    await applyText(
      job("broken", "backoffLimit: 0", "exit 3") +
        job("many", "completions: 4\n  parallelism: 2\n  completionMode: Indexed", "test $JOB_COMPLETION_INDEX -lt 4") +
        job("brief", "ttlSecondsAfterFinished: 1", "true"),
    );
    await kubectl("wait", "--for=condition=failed", "job/broken", "-n", NS, "--timeout=90s");
    expect((await getJson("job", "broken", "-n", NS)).status).toMatchObject({ failed: 1 });
    await kubectl("wait", "--for=condition=complete", "job/many", "-n", NS, "--timeout=90s");
    expect((await getJson("job", "many", "-n", NS)).status).toMatchObject({ succeeded: 4, completedIndexes: "0-3" });
    await kubectl("wait", "--for=delete", "job/brief", "-n", NS, "--timeout=90s");
  });

  it("a DaemonSet runs one pod per node and updates them one by one", async () => {
    await applyText(`
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: agent, namespace: ${NS} }
spec:
  selector: { matchLabels: { app: agent } }
  template:
    metadata: { labels: { app: agent } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1" }]
`);
    await kubectl("rollout", "status", "daemonset/agent", "-n", NS, "--timeout=90s");
    const nodes = (await getJson("nodes")).items.map((node: Any) => node.metadata.name);
    const places = async (): Promise<string[]> =>
      (await livePods("app=agent", NS)).map((pod) => pod.spec.nodeName).toSorted();
    expect(await places()).toEqual(nodes.toSorted());
    const before = (await livePods("app=agent", NS)).map((pod) => pod.metadata.uid);
    await kubectl("set", "env", "daemonset/agent", "-n", NS, "COLOUR=green");
    await kubectl("rollout", "status", "daemonset/agent", "-n", NS, "--timeout=90s");
    expect(await places()).toEqual(nodes.toSorted());
    for (const pod of await livePods("app=agent", NS)) expect(before).not.toContain(pod.metadata.uid);
    const count = nodes.length;
    expect(await kubectl("get", "ds", "-n", NS)).toMatch(new RegExp(`\nagent( +${count}){5} +<none>`));
  });

  it("a StatefulSet keeps pod names in order and in DNS, and when a pod is replaced", async () => {
    await applyText(`
apiVersion: v1
kind: Service
metadata: { name: db, namespace: ${NS} }
spec: { clusterIP: None, selector: { app: db }, ports: [{ port: 8080 }] }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db, namespace: ${NS} }
spec:
  replicas: 2
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata: { labels: { app: db } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1" }]
`);
    await kubectl("rollout", "status", "statefulset/db", "-n", NS, "--timeout=90s");
    const names = async (): Promise<string[]> =>
      (await livePods("app=db", NS)).map((pod) => pod.metadata.name).toSorted();
    expect(await names()).toEqual(["db-0", "db-1"]);
    const [node] = (await cachedStatus()).nodes;
    await eventually("each pod has its name in DNS", async () => {
      const { status, spec } = await getJson("pod", "db-1", "-n", NS);
      const name = `${spec.hostname}.${spec.subdomain}.${NS}.svc.cluster.local`;
      const { stdout } = await inHost(node!.netns, "busybox", ["nslookup", name, node!.address]);
      expectThat(stdout.includes(status.podIP), stdout);
    });
    const { uid } = (await getJson("pod", "db-0", "-n", NS)).metadata;
    await kubectl("delete", "pod", "db-0", "-n", NS);
    await kubectl("set", "env", "statefulset/db", "-n", NS, "COLOUR=green");
    await kubectl("rollout", "status", "statefulset/db", "-n", NS, "--timeout=90s");
    expect(await names()).toEqual(["db-0", "db-1"]);
    expect((await getJson("pod", "db-0", "-n", NS)).metadata.uid).not.toBe(uid);
    await kubectl("scale", "statefulset/db", "-n", NS, "--replicas=1");
    await eventually("the last pod is deleted", async () => {
      expectThat((await names()).join() === "db-0", "still two");
    });
    await eventually("the status counts one pod", async () => {
      expect(await kubectl("get", "sts", "-n", NS)).toMatch(/NAME +READY +AGE\ndb +1\/1/);
    });
  });
});
