import { expect, it } from "vitest";
import { describeVolumes } from "./list.ts";

it("volumes are listed with their node and last backup", () => {
  const claim = (name: string, phase: string): object => ({
    metadata: { name, namespace: "ns" },
    spec: {},
    status: { phase },
  });
  const snapshots: readonly object[] = [
    { id: "b2", at: Date.parse("2026-12-02T02:00:00Z") },
    { id: "a1", at: Date.parse("2026-12-01T02:00:00Z") },
  ];
  const volume = {
    metadata: {
      name: "pvc-1",
      labels: { "kubernetes.io/hostname": "node1" },
      annotations: { "trireme.dev/used-bytes": "2097152" },
    },
    spec: { capacity: { storage: "1Gi" } },
    status: { data: { copies: { snapshots } } },
  };
  const listed = [
    { claim: claim("data", "Bound"), volume },
    { claim: claim("new", "Pending"), volume: undefined },
  ] as Parameters<typeof describeVolumes>[0];
  expect(describeVolumes(listed, Date.parse("2026-12-02T05:00:00Z"))).toBe(
    [
      "PROJECT   VOLUME   STATUS    NODE    USED     SIZE   LAST BACKUP   SNAPSHOT",
      "ns        data     Bound     node1   2.1 MB   1Gi    3h ago        b2",
      "ns        new      Pending           -               never",
      "",
    ].join("\n"),
  );
});

it("a volume that waits for a decision is not listed as bound", () => {
  const claim = { metadata: { name: "data", namespace: "ns" }, spec: {}, status: { phase: "Bound" } };
  const volume = { metadata: { name: "pvc-1" }, spec: {}, status: { data: { check: { phase: "Conflict" } } } } as const;
  expect(describeVolumes([{ claim, volume }], 0)).toMatch(/^ns +data +Conflict /m);
});
