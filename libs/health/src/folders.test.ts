import type { Pod } from "@trireme/api";
import { NAME_LABEL, SECOND_SERVERS, type SecondServer, formatSecondServers } from "@trireme/contracts";
import { expect, it } from "vitest";
import { World, deployment, node, pod } from "../testing/world.ts";
import { verdictOf } from "./verdict.ts";

function podOf(uid: string): Pod {
  const { metadata, spec, ...rest } = pod("db", "node1");
  const volumes = [{ name: "v", persistentVolumeClaim: { claimName: "db-data" } }];
  const labels = { ...metadata.labels, [NAME_LABEL]: "db" };
  return { ...rest, metadata: { ...metadata, uid, labels }, spec: { ...spec, volumes } };
}

function reportOf(server: Partial<SecondServer>, reporter = "node1") {
  const [name, own] = node(reporter);
  const annotations = { [SECOND_SERVERS]: formatSecondServers([{ pod: "old", volume: "v", pid: 7, ...server }]) };
  const nodes = new Map([node("node1"), [name, { ...own, metadata: { ...own.metadata, annotations } }]]);
  const facts = { workloads: [deployment("db")], pods: [podOf("old"), podOf("new")], routes: [], nodes };
  return new World().run(30, facts).report;
}

const alertsOf = (...report: Parameters<typeof reportOf>) => reportOf(...report).alerts;

it("degrades the application of the database, and lists the problem once", () => {
  const report = reportOf({});
  expect(report.applications).toMatchObject([{ state: "Degraded" }]);
  expect(verdictOf([report]).problems).toMatchObject([{ id: "second-server/db/db-data" }]);
});

it("raises a critical alert for a second server, with the command that ends it", () => {
  expect(alertsOf({ container: "0123456789ab" })).toMatchObject([
    {
      severity: "Critical",
      summary: "a second server runs on the data of db",
      reason: expect.stringContaining("the volume db-data"),
      fix: expect.stringContaining("`docker kill 0123456789ab` on node1"),
    },
  ]);
  expect(alertsOf({ otherPod: "foreign" })).toMatchObject([{ fix: expect.stringContaining("tri stop") }]);
  expect(alertsOf({})).toMatchObject([{ reason: expect.stringContaining("the process 7 on node1") }]);
});

it("raises none for a pod of the same service, a malformed report, or that of another node", () => {
  expect(alertsOf({ otherPod: "new" })).toEqual([]);
  expect(alertsOf({ container: "a; reboot" })).toEqual([]);
  expect(alertsOf({}, "node2")).toEqual([]);
});
