import { CONFIGMAPS, HEALTHREPORTS, HOST_LABEL, NAMESPACES, NODES, NOTIFICATIONCHANNELS, SECRETS } from "@trireme/api";
import type { KubeObject, NotificationChannel, Resource } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Deliver, Restriction } from "@trireme/notify";
import { beforeEach, expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { NotificationController } from "./controller.ts";

const since = "2026-11-22T10:00:00Z";

let cluster: FakeCluster;
let controller: NotificationController;
let term: AbortSignal;
let sent: { host: string; text: string; restriction: Restriction | undefined }[];

const put = (resource: Resource, namespace: string, name: string, content: object): KubeObject =>
  cluster.put(resource, { metadata: { namespace, name }, ...content });

function addChannel(namespace: string, spec: object = {}): void {
  put(SECRETS, namespace, "url", { data: { url: btoa(`https://${namespace}/s3cret`) } });
  put(NOTIFICATIONCHANNELS, namespace, "ops", { spec: { secretName: "url", ...spec } });
}

function raise(namespace: string, summary: string, cause?: string): void {
  const alerts = [{ id: summary, type: "Any", severity: "Critical", since, summary, cause }];
  put(HEALTHREPORTS, namespace, namespace, { alerts });
}

async function run(seconds: number, { isStale = false } = {}): Promise<void> {
  for (let i = 0; i < seconds; i++) {
    if (!isStale) cluster.deliver();
    for (const { metadata } of cluster.list("notificationchannels"))
      await controller.reconcile(`${metadata.namespace}/${metadata.name}`, term).catch(() => undefined);
    cluster.clock.advance(1000);
  }
}

beforeEach(() => {
  cluster = new FakeCluster();
  sent = [];
  term = new AbortController().signal;
  const deliver: Deliver = async ({ host }, { text }, { restriction }) =>
    void sent.push({ host, text, restriction: restriction?.() });
  controller = new NotificationController(cluster.context, {
    clusterName: "prod",
    serviceCidr: "10.96.0.0/16",
    deliver,
  });
});

it("sends a project only its own alerts, and closes the cluster's addresses to it", async () => {
  put(NODES, "", "node1", { spec: { podCIDR: "10.244.1.0/24" }, status: { addresses: [{ address: "203.0.113.1" }] } });
  const metadata = { namespace: "kube-system", name: "host", labels: { [HOST_LABEL]: "server" } };
  cluster.put(CONFIGMAPS, { metadata, data: { address: "203.0.113.2" } } as KubeObject);
  for (const namespace of ["blog", "kube-system"]) addChannel(namespace, { allNamespaces: true });
  raise("kube-system", "machine");
  for (const namespace of ["blog", "shop"]) raise(namespace, namespace, "machine");
  await run(60);
  expect(sent).toEqual([
    {
      host: "blog",
      text: expect.not.stringMatching(/shop|machine/),
      restriction: { own: ["10.96.0.0/16", "203.0.113.2", "10.244.1.0/24", "203.0.113.1"], allowed: [] },
    },
    { host: "kube-system", text: expect.stringMatching(/machine.*blog.*shop/s), restriction: undefined },
  ]);
  expect(JSON.stringify(cluster.list("notificationchannels"))).not.toContain("s3cret");
});

it("sends once although its cache is stale or the status cannot be written, and is idle afterwards", async () => {
  addChannel("blog");
  raise("blog", "blog");
  await run(1);
  await run(30, { isStale: true });
  cluster.resultOf = () => new TriremeError("ServiceUnavailable", "no quorum");
  await run(30);
  cluster.resultOf = () => "ok";
  await run(2);
  cluster.requests.length = 0;
  term = new AbortController().signal;
  await run(60);
  expect([sent.length, cluster.requests]).toEqual([1, []]);
});

it("continues from the status that another leader has written since its last term", async () => {
  addChannel("blog");
  raise("blog", "blog");
  await run(2);
  const [channel] = cluster.list("notificationchannels") as NotificationChannel[];
  const problem = { namespace: "blog", id: "blog", severity: "Critical", since, summary: "blog", group: "blog/blog" };
  cluster.put(NOTIFICATIONCHANNELS, { ...channel!, status: { sent: { problems: [problem] } } } as KubeObject);
  term = new AbortController().signal;
  await run(60);
  expect(sent).toEqual([]);
});

it("ignores the alerts of a namespace that is being deleted", async () => {
  addChannel("kube-system", { allNamespaces: true });
  cluster.put(NAMESPACES, { metadata: { name: "blog", deletionTimestamp: since } });
  raise("blog", "blog");
  await run(60);
  expect(sent).toEqual([]);
});

it("sends each test once, and limits the tests of a namespace across its channels", async () => {
  addChannel("blog", { testID: "a" });
  await run(3);
  expect(cluster.list("notificationchannels")).toMatchObject([{ status: { testID: "a" } }]);
  expect(sent).toHaveLength(1);
  for (let i = 0; i < 14; i++) {
    cluster.remove(NOTIFICATIONCHANNELS, "blog", "ops");
    addChannel("blog", { testID: "a" });
    await run(1);
  }
  expect(sent).toHaveLength(10);
});
