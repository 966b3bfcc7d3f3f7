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
  triOk,
  tryKubectl,
} from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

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

  it("a Job counts the pods that its deadline stops, and releases them", async () => {
    await applyText(`
apiVersion: batch/v1
kind: Job
metadata: { name: late, namespace: ${NS} }
spec:
  parallelism: 2
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers: [{ name: c, image: "trireme.local/hello:1" }]
`);
    await kubectl("wait", "--for=jsonpath={.status.ready}=2", "job/late", "-n", NS, "--timeout=90s");
    await kubectl("patch", "job/late", "-n", NS, "-p", '{"spec":{"activeDeadlineSeconds":1}}');
    await kubectl("wait", "--for=condition=failed", "job/late", "-n", NS, "--timeout=90s");
    expect((await getJson("job", "late", "-n", NS)).status).toMatchObject({ failed: 2, ready: 0, terminating: 0 });
  });

  it("a Deployment returns to its last complete template if it has opted in", async () => {
    await applyText(`
apiVersion: apps/v1
kind: Deployment
metadata: { name: careful, namespace: ${NS} }
spec:
  selector: { matchLabels: { app: careful } }
  template:
    metadata: { labels: { app: careful } }
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{ name: c, image: "trireme.local/hello:1" }]
`);
    await kubectl("rollout", "status", "deployment/careful", "-n", NS, "--timeout=90s");
    const metadata = { annotations: { "trireme.dev/auto-rollback": "true" } };
    const spec = { progressDeadlineSeconds: 2, template: { spec: { nodeSelector: { no: "where" } } } };
    await kubectl("patch", "deployment/careful", "-n", NS, "-p", JSON.stringify({ metadata, spec }));
    await eventually("the template is restored", async () => {
      const now = await getJson("deployment", "careful", "-n", NS);
      expect(now.spec.template.spec.nodeSelector).toBeUndefined();
      expect(now.metadata.annotations["deployment.kubernetes.io/revision"]).toBe("3");
      expect(now.status).toMatchObject({ replicas: 1, updatedReplicas: 1, availableReplicas: 1 });
    });
  });

  it("tri status lists their controllers, the scheduler, the relay and the pods as actors", async () => {
    await eventually("all kinds of actors are listed", async () => {
      const actors = JSON.parse(await triOk("status", "-o", "json")).actors.flatMap((one: Any) => one.actors);
      const numbers = { mailboxDepth: expect.any(Number), restarts: expect.any(Number) };
      for (const kind of [{ id: "job" }, { component: "scheduler" }, { id: "relay" }, { behaviour: "pod" }]) {
        expect(actors).toContainEqual(expect.objectContaining({ ...kind, ...numbers }));
      }
    });
  });

  it("a DaemonSet runs one pod per node and updates them one by one", async () => {
    await applyText(`
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: agent, namespace: ${NS} }
spec:
  minReadySeconds: 2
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
    const updated = await livePods("app=agent", NS);
    for (const pod of updated) expect(before).not.toContain(pod.metadata.uid);
    const count = nodes.length;
    // Each pod waits for minReadySeconds of the previous one, so no two are created in the same second.
    expect(new Set(updated.map((pod) => pod.metadata.creationTimestamp)).size).toBe(count);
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
