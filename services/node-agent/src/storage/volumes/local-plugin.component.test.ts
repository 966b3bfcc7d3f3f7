import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER, epochOf } from "@trireme/contracts";
import { expect, it, onTestFinished } from "vitest";
import { LocalPlugin } from "./local-plugin.ts";
import type { VolumeRequest } from "./plugin.ts";
import { writeStamp } from "./stamps.ts";

/** Sets up the volume of a pod. A switch to the next epoch may end after the first check of its folder. */
async function setUp({ isSwitched }: { isSwitched: boolean }): Promise<unknown> {
  const root = mkdtempSync(join(tmpdir(), "trireme-local-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volume: PersistentVolume = {
    metadata: {
      name: "pv",
      labels: { [HOSTNAME_LABEL]: "n1" },
      annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER },
    },
    spec: { claimRef: { namespace: "shop", name: "data" }, local: { path: join(root, "pv") }, nodeAffinity: {} },
  };
  mkdirSync(join(root, "pv"));
  await writeStamp(root, "pv", { epoch: epochOf(volume) });
  const claims = {
    volumeOf: async () => volume,
    // The plugin lists the volumes between that check and the pod's link.
    async volumes() {
      if (isSwitched) await writeStamp(root, "pv", { epoch: epochOf(volume) + 1 });
      return [volume];
    },
  };
  const plugin = new LocalPlugin({ root: join(root, "pods"), localPathRoot: root, node: "n1", claims }, async () => []);
  const pod = { metadata: { name: "app", namespace: "shop", uid: "app" }, spec: { containers: [] } };
  return plugin.setUp({ persistent: volume, pod, readOnly: false, volume: { name: "v" } } as unknown as VolumeRequest);
}

it("refuses a folder that was switched to a newer epoch before the pod had linked it", async () => {
  await expect(setUp({ isSwitched: false })).resolves.toMatchObject({ readOnly: false });
  await expect(setUp({ isSwitched: true })).rejects.toThrow("is not of the volume's current epoch");
});
