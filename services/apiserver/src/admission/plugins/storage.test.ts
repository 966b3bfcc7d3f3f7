import type { PersistentVolumeClaim } from "@trireme/api";
import { AGENT_LEVEL, MAX_LOSS } from "@trireme/extensions";
import { expect, it, onTestFinished } from "vitest";
import { startPipeline } from "../../../testing/fixture.ts";

it("admits a max_loss that is in range, once all machines support it", async () => {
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
  await fixture.create({
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: "old", annotations: { [AGENT_LEVEL]: "4" } },
  });
  await expect(create("3m")).rejects.toThrow('machine "old" runs a release without max_loss');
});
