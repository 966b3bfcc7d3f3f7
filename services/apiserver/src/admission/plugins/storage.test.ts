import type { PersistentVolumeClaim } from "@trireme/api";
import { MAX_LOSS } from "@trireme/contracts";
import { expect, it, onTestFinished } from "vitest";
import { startPipeline } from "../../../testing/fixture.ts";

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
