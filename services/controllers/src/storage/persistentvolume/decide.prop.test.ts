import type { PersistentVolume, PersistentVolumeClaim } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Model, checkHistories, withOne } from "../../../testing/history-harness.ts";
import type { ClaimAction } from "./claim-decision.ts";
import { decideClaim } from "./decide-claim.ts";
import { decideVolume } from "./decide-volume.ts";

const accessModes = ["ReadWriteOnce"];

function modelOf(sizes: readonly number[]): Model {
  const volumes = sizes.map((size, index): PersistentVolume => ({
    metadata: { name: `${index}` },
    spec: { accessModes, capacity: { storage: `${size}` } },
    status: { phase: "Available" },
  }));
  const claims = new Map<string, PersistentVolumeClaim>();
  let created = 0;
  const fits = ({ spec }: PersistentVolumeClaim, volume: PersistentVolume): boolean =>
    Number(spec.resources!.requests!["storage"]) <= sizes[Number(volume.metadata.name)]!;
  const apply = (action: ClaimAction): void => {
    if (action.type === "writeVolume") {
      const present = volumes[Number(action.volume.metadata.name)]!;
      expect([undefined, action.volume.spec.claimRef?.uid]).toContain(present.spec.claimRef?.uid);
      Object.assign(present, action.volume);
    } else if (action.type === "writeClaim") {
      const { claim } = action;
      const reserved = volumes.filter(({ spec }) => spec.claimRef?.uid === claim.metadata.uid);
      expect(reserved.map((one) => [one.metadata.name, fits(claim, one)])).toEqual([[claim.spec.volumeName, true]]);
      claims.set(claim.metadata.name, claim);
    } else throw new Error(`unexpected action ${action.type}`);
  };
  const recreate = (pick: number): void => {
    const metadata = { name: `claim-${pick % 4}`, namespace: "ns", uid: `uid-${created++}` };
    const resources = { requests: { storage: `${1 + (pick % 3)}` } };
    claims.set(metadata.name, { metadata, spec: { accessModes, resources, storageClassName: "" } });
  };
  return {
    state: () => [volumes, [...claims]],
    disturbances: [recreate, recreate, (pick) => withOne([...claims.keys()], pick, (name) => claims.delete(name))],
    reconcilers: () => [
      ...[...claims.values()].map((claim) => () => {
        const { actions } = decideClaim({ claim, volumes, classes: [], node: () => undefined, pods: [] });
        return { writes: actions.map((action) => () => apply(action)) };
      }),
      ...volumes.map((volume) => () => {
        const claim = claims.get(volume.spec.claimRef?.name ?? "");
        const { action, status = volume.status! } = decideVolume({ volume, claim, hasNode: true });
        expect(action, "a retained volume is neither freed nor deleted").toBeUndefined();
        return { writes: [() => (volume.status = status)] };
      }),
    ],
    checkGoal() {
      const all = [...claims.values()];
      for (const volume of volumes) {
        const isBound = all.some(({ spec }) => spec.volumeName === volume.metadata.name);
        const isFree = volume.spec.claimRef === undefined;
        expect(volume.status?.phase).toBe(isBound ? "Bound" : isFree ? "Available" : "Released");
        if (isFree) expect(all.filter((claim) => !claim.spec.volumeName && fits(claim, volume))).toEqual([]);
      }
    },
  };
}

it("never gives a volume to a second claim, and binds every claim that fits a free volume", async () => {
  await checkHistories(fc.array(fc.constantFrom(1, 2, 3), { minLength: 1, maxLength: 4 }), (_, sizes) =>
    modelOf(sizes),
  );
});
