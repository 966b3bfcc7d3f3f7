import { type KubeObject, podSpecOf } from "@trireme/api";
import { VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { ProjectVersion } from "./revisions.ts";
import { replacedClaims, savedFilesOf, withSavedFiles } from "./saved-files.ts";

const saved = (claim: string, checksum: string) => ({ claim, checksum, content: btoa(checksum), mode: 0o644 });

/** Returns a version whose service mounts one file for each key of `checksums`. */
function versionWith(checksums: Readonly<Record<string, string>>): ProjectVersion {
  const files = Object.entries(checksums);
  const claims = files.map(([name, checksum]) => ({
    kind: "PersistentVolumeClaim",
    metadata: { name, annotations: { [VOLUME_ANNOTATIONS.checksum]: checksum } },
  }));
  const volumeMounts = files.map(([name]) => ({ name, mountPath: `/${name}` }));
  const volumes = files.map(([name]) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const template = { spec: { containers: [{ name: "web", volumeMounts }], volumes } };
  const web = { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "web" }, spec: { template } };
  const savedFiles = files.map(([name, checksum]) => saved(name, checksum));
  return { name: "shop", inactive: [], objects: [...claims, web] as KubeObject[], savedFiles };
}

it("drops the saved content of a file that has changed since", () => {
  const { objects } = versionWith({ a: "2", b: "1" });
  expect(savedFilesOf(objects, [saved("a", "1"), saved("b", "1")])).toEqual([saved("b", "1")]);
});

it("replaces only the mount of the file that the failed version has changed", () => {
  const result = withSavedFiles(versionWith({ a: "1", b: "1" }), versionWith({ a: "2", b: "1" }));
  const { containers, volumes } = podSpecOf(result.objects.at(-1)!)!;
  expect(volumes).toEqual([
    { name: "a", secret: { secretName: "a-saved-1", defaultMode: 0o644 } },
    { name: "b", persistentVolumeClaim: { claimName: "b" } },
  ]);
  expect(containers[0]!.volumeMounts!.map(({ subPath }) => subPath)).toEqual(["file", undefined]);
  expect(replacedClaims(result)).toEqual(["a"]);
});
