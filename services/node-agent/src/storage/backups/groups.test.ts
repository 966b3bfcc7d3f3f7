import type { PersistentVolume, Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { groupOf, unrelatedPods, writersOf } from "./groups.ts";

const volumes = Object.entries({ a: "/a", b: "/b", c: "/c", inner: "/a/x", other: "/ab" }).map(
  ([name, path]): PersistentVolume => ({
    metadata: { name },
    spec: { hostPath: { path }, claimRef: { namespace: "ns", name } },
  }),
);
const pod = (name: string, claims: string[], { readOnly = false, namespace = "ns" } = {}): Pod => ({
  metadata: { name, namespace },
  spec: {
    containers: [{ name, volumeMounts: claims.map((claim) => ({ name: claim, mountPath: claim, readOnly })) }],
    volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
  },
});
const pods = [
  pod("db", ["a", "b"]),
  pod("worker", ["b", "c"]),
  pod("reader", ["a"], { readOnly: true }),
  pod("nested", ["inner"]),
  pod("unrelated", ["other"]),
  pod("foreign", ["a", "other"], { namespace: "else" }),
];

it("a group has the volumes that pods connect, and pauses only their writers", () => {
  const group = groupOf(volumes[0]!, volumes, pods);
  expect(group.map(({ metadata }) => metadata.name)).toEqual(["a", "b", "c"]);
  expect(writersOf(group, volumes, pods).map(({ metadata }) => metadata.name)).toEqual(["db", "worker", "nested"]);
});

it("a pause ignores the pods of other namespaces, unless they may write the group", () => {
  const shared = { ...volumes[0]!, spec: { ...volumes[0]!.spec, claimRef: { namespace: "else", name: "shared" } } };
  const monitor = pod("monitor", [], { namespace: "else" });
  monitor.spec.volumes = [{ name: "root", hostPath: { path: "/" } }];
  const all = [...pods, monitor, pod("borrower", ["shared"], { namespace: "else" })];
  expect(unrelatedPods([volumes[0]!], [...volumes, shared], all).map(({ metadata }) => metadata.name)).toEqual([
    "foreign",
  ]);
});

it("the volumes of a stopped service stay a group", () => {
  const saved = volumes.map(({ metadata, spec }) => {
    const annotations = { "backup.trireme.dev/snapshots": `s@2026-01-0${metadata.name === "c" ? 2 : 1}T00:00:00Z` };
    return { metadata: { ...metadata, annotations }, spec };
  });
  expect(groupOf(saved[0]!, saved, pods.slice(3)).map(({ metadata }) => metadata.name)).toEqual(["a", "b"]);
});
