/**
 * Goal: an add-on can be installed and removed, although its manifest has the name of a built-in object. Method: apply
 * and delete a manifest that is laid out like that of Rancher's local-path-provisioner.
 */
import { expect, it } from "vitest";
import { applyText, kubectl, tryKubectl } from "../e2e/cluster.ts";
import { eventually } from "../e2e/process.ts";
import { useControlPlane } from "./api-only.ts";

const MANIFEST = [
  "{ apiVersion: v1, kind: Namespace, metadata: { name: add-on } }",
  ...Array.from(
    { length: 30 },
    (_, n) => `{ apiVersion: v1, kind: Secret, metadata: { name: s${n}, namespace: add-on } }`,
  ),
  `{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: local-path },
     provisioner: rancher.io/local-path, volumeBindingMode: WaitForFirstConsumer }`,
]
  .map((object) => `---\n${object}\n`)
  .join("");

const hasClass = (row: RegExp): Promise<void> =>
  eventually(`a class matches ${row}`, async () => expect(await kubectl("get", "storageclass")).toMatch(row));

useControlPlane();

it("an add-on replaces local-path, and its removal reports no error and restores the class", async () => {
  try {
    await applyText(MANIFEST);
    await hasClass(/^local-path +rancher\.io\/local-path /m);
    await hasClass(/^trireme-local-path \(default\) +trireme\.dev\/local-path /m);
  } finally {
    const { code, stderr } = await tryKubectl(["delete", "-f", "-"], { input: MANIFEST });
    expect.soft([code, stderr]).toEqual([0, ""]);
    await kubectl("delete", "storageclass", "trireme-local-path", "--ignore-not-found");
  }
  await hasClass(/^local-path \(default\) +trireme\.dev\/local-path /m);
});
