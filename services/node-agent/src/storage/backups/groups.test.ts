import type { PersistentVolume, Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { unrelatedPods, writersOf } from "./groups.ts";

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

it("a pause has only the writers of the volumes", () => {
  const group = volumes.slice(0, 3);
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
