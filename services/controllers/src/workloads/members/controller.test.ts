import {
  ENDPOINTS,
  PERSISTENTVOLUMECLAIMS,
  PODDISRUPTIONBUDGETS,
  PODS,
  type Resource,
  SECRETS,
  STATEFULSETS,
} from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { LAST_HOLDER, REPLICATED_CLAIM, scopeLabels } from "@trireme/contracts";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { MembersController } from "./controller.ts";

const annotations = { [REPLICATED_CLAIM]: "data" };
const selector = { matchLabels: { app: "db" } };

function start() {
  const cluster = new FakeCluster();
  const controller = new MembersController(cluster.context);
  const queue = new Set<string>();
  controller.watch((key) => queue.add(key));
  const put = (resource: unknown, name: string, metadata = {}, rest = {}) =>
    cluster.put(resource as Resource, { metadata: { name, namespace: "blog", ...metadata }, ...rest });
  put(STATEFULSETS, "db", {}, { spec: { selector, template: { metadata: { annotations } } } });
  put(PERSISTENTVOLUMECLAIMS, "data", {}, { spec: {} });
  put(STATEFULSETS, "plain", {}, { spec: { selector, template: {} } });
  const settle = async (): Promise<string[]> => {
    cluster.deliver();
    for (const key of queue) await controller.reconcile(key);
    queue.clear();
    cluster.deliver();
    return cluster.requests.splice(0);
  };
  return { cluster, put, settle };
}

it("creates what is missing, and lets the password and the account last as long as the data", async () => {
  const { cluster, settle } = start();
  expect(await settle()).toEqual(["create secrets", "create serviceaccounts", "create poddisruptionbudgets"]);
  expect(cluster.list("poddisruptionbudgets")).toMatchObject([
    { metadata: { name: "db-standbys", ownerReferences: [{ name: "db" }] }, spec: { maxUnavailable: 1, selector } },
  ]);
  for (const kind of ["secrets", "serviceaccounts"])
    expect(cluster.list(kind)[0]!.metadata.ownerReferences).toMatchObject([{ name: "data" }]);
  cluster.remove(PODDISRUPTIONBUDGETS as Resource, "blog", "db-standbys");
  expect(await settle()).toEqual(["create poddisruptionbudgets"]);
});

it("keeps an earlier password, and reports a quota", async () => {
  const { cluster, put, settle } = start();
  put(SECRETS, "db-standbys");
  cluster.resultOf = () => new TriremeError("Forbidden", "exceeded quota");
  await expect(settle()).rejects.toThrow("exceeded quota");
  expect(cluster.requests).toEqual(["create serviceaccounts"]);
  expect(cluster.events).toEqual(["StatefulSet db: FailedCreate: Error creating: exceeded quota"]);
});

it("reports each new primary once, and ignores renewals", async () => {
  const { cluster, put, settle } = start();
  const ownerReferences = [{ kind: "StatefulSet", name: "db", controller: true }];
  for (const i of [0, 1]) put(PODS, `db-${i}`, { annotations, ownerReferences }, { spec: { nodeName: `n${i}` } });
  await settle();
  for (const state of [{}, { leader: "db-0" }, { leader: "db-0" }, { [LAST_HOLDER]: "db-0" }, { leader: "db-1" }])
    put(ENDPOINTS, "db-g1", { labels: scopeLabels("db-g1"), annotations: state });
  expect(await settle()).toEqual([]);
  expect(cluster.events).toEqual([
    "StatefulSet db: NewPrimary: db-0 on n0 is the primary",
    "StatefulSet db: NewPrimary: db-1 on n1 is the primary, in place of db-0",
  ]);
});
