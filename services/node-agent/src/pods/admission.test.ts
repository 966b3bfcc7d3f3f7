import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { describe, expect, it } from "vitest";
import { PodAdmission } from "./admission.ts";
import { portMappingsOf } from "../model/spec/port-mappings.ts";

const podWith = (name: string, port: object, status: Pod["status"] = {}): Pod => ({
  metadata: { name, uid: name, namespace: "default" },
  spec: { containers: [{ name: "c", image: "i", ports: [{ containerPort: 80, ...port }] }] },
  status,
});

const node = { metadata: { name: "n" }, status: { allocatable: { cpu: "2", pods: "110" } } };

function admissionOf(pods: () => readonly Pod[], clock: ManualClock): PodAdmission {
  const admitting = { node, allowedSysctls: [], isShuttingDown: false };
  return new PodAdmission({ pods, node: () => admitting, events: { warning: () => undefined }, clock });
}

describe("host ports and resources of a node", () => {
  it("belong to the first pod until it terminates; the next one waits and is then rejected", async () => {
    const clock = new ManualClock();
    const first = podWith("a", { hostPort: 80 });
    const second = podWith("b", { hostPort: 80, hostIP: "192.0.2.1" });
    let pods = [first, second, podWith("c", { hostPort: 80, protocol: "UDP" })];
    const ports = admissionOf(() => pods, clock);
    expect(await Promise.all([ports.admit(first, false), ports.admit(pods[2]!, false)])).toEqual([
      undefined,
      undefined,
    ]);
    const rejected = ports.admit(second, false);
    for (let i = 0; i < 25; i++) {
      clock.advance(500);
      await Promise.resolve();
      await Promise.resolve();
    }
    expect(await rejected).toMatchObject({ phase: "Failed", reason: "NodePorts" });
    const waiting = ports.admit(second, false);
    pods = [{ ...first, status: { phase: "Succeeded" } }, second];
    clock.advance(500);
    expect(await waiting).toBeUndefined();
  });

  it("are admitted while the node has resources", async () => {
    const clock = new ManualClock();
    const asking = (name: string, cpu: string): Pod => {
      const pod = podWith(name, {});
      return { ...pod, spec: { containers: [{ ...pod.spec.containers[0]!, resources: { requests: { cpu } } }] } };
    };
    const pods = [asking("a", "1500m"), asking("b", "600m"), asking("c", "500m"), asking("d", "9e18")];
    const admission = admissionOf(() => pods, clock);
    const outcomes = Promise.all(pods.map((pod) => admission.admit(pod, false)));
    for (let i = 0; i < 25; i++) {
      clock.advance(500);
      await Promise.resolve();
      await Promise.resolve();
    }
    const [a, b, c, d] = await outcomes;
    expect([a, c]).toEqual([undefined, undefined]);
    expect(b).toEqual({
      phase: "Failed",
      reason: "OutOfcpu",
      message: "Pod was rejected: Node didn't have enough resource: cpu, requested: 600, used: 2000, capacity: 2000",
    });
    expect(d?.reason).toBe("OutOfcpu");
  });

  it("are awaited longer by the replacement of a rejected pod", async () => {
    const clock = new ManualClock();
    const owned = (name: string, status: Pod["status"]): Pod => {
      const pod = podWith(name, { hostPort: 80 }, status);
      const owner = { apiVersion: "apps/v1", kind: "ReplicaSet", name: "r", uid: "r", controller: true };
      return { ...pod, metadata: { ...pod.metadata, ownerReferences: [owner] } };
    };
    const holder = podWith("a", { hostPort: 80 });
    const replacement = owned("c", {});
    const pods = [holder, owned("b", { phase: "Failed", reason: "NodePorts" }), replacement];
    const ports = admissionOf(() => pods, clock);
    await ports.admit(holder, false);
    let rejectedAt: number | undefined;
    const started = clock.monotonic();
    void ports.admit(replacement, false).then(() => (rejectedAt = clock.monotonic() - started));
    for (let i = 0; i < 50; i++) {
      clock.advance(500);
      await Promise.resolve();
      await Promise.resolve();
    }
    expect(rejectedAt).toBe(20_000);
  });

  it("stay with running pods when the agent restarts", async () => {
    const status = { containerStatuses: [{ name: "c", containerID: "containerd://1" }] } as Pod["status"];
    const old = podWith("a", { hostPort: 80 }, status);
    const young = podWith("b", { hostPort: 80 });
    const clock = new ManualClock();
    const ports = admissionOf(() => [young, old], clock);
    let isDone = false;
    void ports.admit(young, false).then(() => (isDone = true));
    expect(await ports.admit(old, true)).toBeUndefined();
    expect(isDone).toBe(false);
  });

  it("are mapped unless they are reserved or their address is invalid", () => {
    const mapped = (port: object): unknown[] => [...portMappingsOf(podWith("a", port))!];
    expect(mapped({ hostPort: 80, hostIP: "192.0.2.1" })).toHaveLength(1);
    for (const port of [{}, { hostPort: 53 }, { hostPort: 10_250 }, { hostPort: 80, hostIP: "1.1.1.1 -j DROP" }]) {
      expect(mapped(port)).toEqual([]);
    }
  });
});
