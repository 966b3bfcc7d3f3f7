/** Goal: LimitRanges apply defaults and bounds as in Kubernetes. Method: send writes through the pipeline. */
import { type KubeObject, type LimitRangeItem, type Pod, type PersistentVolumeClaim } from "@trireme/api";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type Fixture, startPipeline } from "../../../testing/fixture.ts";

let fixture: Fixture;
beforeEach(async () => {
  fixture = await startPipeline();
});
afterEach(() => fixture.stop());

const limit = (...limits: LimitRangeItem[]): Promise<KubeObject> =>
  fixture.create({ apiVersion: "v1", kind: "LimitRange", metadata: { name: "l" }, spec: { limits } } as KubeObject);

async function createPod(...resources: object[]): Promise<Pod> {
  const containers = resources.map((one, index) => ({ name: `c${index}`, image: "x:1", resources: one }));
  const pod = { apiVersion: "v1", kind: "Pod", metadata: { name: "p" }, spec: { containers } };
  return (await fixture.create(pod as unknown as KubeObject)) as Pod;
}

function createClaim(storage: string): Promise<KubeObject> {
  const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } } };
  const claim = { apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "c" }, spec };
  return fixture.create(claim as PersistentVolumeClaim);
}

describe("a LimitRange", () => {
  it("sets missing requests and limits, which determine the QoS class", async () => {
    await limit({ type: "Container", default: { cpu: "500m", memory: "1Gi" } });
    const { metadata, spec, status } = await createPod({}, { requests: { cpu: "100m", memory: "1Gi" } });
    expect(spec.containers.map(({ resources }) => resources)).toEqual([
      { requests: { cpu: "500m", memory: "1Gi" }, limits: { cpu: "500m", memory: "1Gi" } },
      { requests: { cpu: "100m", memory: "1Gi" }, limits: { cpu: "500m", memory: "1Gi" } },
    ]);
    expect(status?.qosClass).toBe("Burstable");
    expect(metadata.annotations?.["kubernetes.io/limit-ranger"]).toBe(
      "LimitRanger plugin set: cpu, memory request for container c0; cpu, memory limit for container c0; cpu, memory limit for container c1",
    );
  });

  const Container = "Container";
  it.each<[LimitRangeItem, object[], string]>([
    [
      { type: Container, max: { cpu: "1" } },
      [{ limits: { cpu: "2" } }],
      "maximum cpu usage per Container is 1, but limit is 2",
    ],
    [
      { type: Container, min: { memory: "1Gi" } },
      [{ requests: { memory: "1Mi" } }],
      "minimum memory usage per Container is 1Gi, but request is 1Mi",
    ],
    [{ type: "Pod", max: { cpu: "1" } }, [{}], "maximum cpu usage per Pod is 1.  No limit is specified"],
    [
      { type: "Pod", max: { cpu: "1" } },
      [{ limits: { cpu: "600m" } }, { limits: { cpu: "600m" } }],
      "maximum cpu usage per Pod is 1, but limit is 1200m",
    ],
    [
      { type: Container, maxLimitRequestRatio: { cpu: "2" } },
      [{ limits: { cpu: "3" }, requests: { cpu: "1" } }],
      "cpu max limit to request ratio per Container is 2, but provided ratio is 3.000000",
    ],
    [
      { type: Container, min: { cpu: "1" }, max: { memory: "1Mi" } },
      [{ requests: { cpu: "1m" }, limits: { memory: "2Mi" } }],
      "[minimum cpu usage per Container is 1, but request is 1m, maximum memory usage per Container is 1Mi, but limit is 2Mi]",
    ],
  ])("%j rejects a pod with %j", async (item, resources, reason) => {
    await limit(item);
    await expect(createPod(...resources)).rejects.toThrow(`pods "p" is forbidden: ${reason}`);
  });

  it("bounds the storage of claims", async () => {
    await limit({ type: "PersistentVolumeClaim", min: { storage: "1Gi" }, max: { storage: "2Gi" } });
    await expect(createClaim("3Gi")).rejects.toThrow(
      "maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 3Gi",
    );
    await expect(createClaim("1Mi")).rejects.toThrow(
      "minimum storage usage per PersistentVolumeClaim is 1Gi, but request is 1Mi",
    );
    await createClaim("2Gi");
  });
});
