import type { ConfigMap, PersistentVolumeClaim } from "@trireme/api";
import { MAX_LOSS } from "@trireme/contracts";
import { FIRST_STORAGE_FORMAT, STORAGE_FORMAT } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { startPipeline } from "../../../testing/fixture.ts";
import { hostObject } from "../../auth/node/host-records.ts";

it("admits a max_loss that is in range", async () => {
  const fixture = await startPipeline();
  onTestFinished(() => fixture.stop());
  const create = (text: string) =>
    fixture.create({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { namespace: "default", name: `c${text}`, annotations: { [MAX_LOSS]: text } },
      spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
    } as PersistentVolumeClaim);
  await create("2m");
  for (const text of ["59s", "25h", "2"]) await expect(create(text)).rejects.toThrow("from 1m to 24h");
});

it("admits the request of a hand-over only once all servers read it", async () => {
  const fixture = await startPipeline();
  onTestFinished(() => fixture.stop());
  const create = (name: string) =>
    fixture.create({
      apiVersion: "v1",
      kind: "PersistentVolumeClaim",
      metadata: { namespace: "default", name },
      spec: {
        accessModes: ["ReadWriteOnce"],
        resources: { requests: { storage: "1Gi" } },
        replace: { id: "a", source: "move", node: "n2", isHandOver: true },
      },
    } as PersistentVolumeClaim);
  const join = (name: string, format: number) => {
    const record = hostObject({ name, role: "server", address: "10.0.0.2", hostId: name }, 0);
    const data = { ...record.data, storageFormat: String(format) };
    return fixture.create({ ...record, apiVersion: "v1", kind: "ConfigMap", data } as ConfigMap);
  };
  await join("new", STORAGE_FORMAT);
  await create("first");
  await join("old", FIRST_STORAGE_FORMAT);
  await expect(create("second")).rejects.toThrow("server old runs an earlier release");
});
