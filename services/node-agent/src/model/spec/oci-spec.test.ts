import { type Container, PIDS_LIMIT, type Pod, type PodSpec, TMPFS_OPTIONS } from "@trireme/api";
import { WARM_UP_SECONDS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { securityEdit, withImageSources } from "./oci-spec.ts";

const SPEC = JSON.stringify({
  process: { user: { gid: 5, additionalGids: [5, 50_000] } },
  mounts: [{ destination: "/v", options: ["ro"] }],
});

function editOf(recursiveReadOnly: string, kernel: string, spec: Partial<PodSpec> = {}) {
  const mount = { name: "v", mountPath: "/v/", readOnly: true, recursiveReadOnly };
  const container = { name: "c", volumeMounts: [mount] } as Container;
  return securityEdit({ metadata: { name: "p" }, spec: { ...spec, containers: [container] } }, container, kernel, "s");
}

it("drops the groups of the image, and makes mounts recursively read-only, once", () => {
  const securityContext = { supplementalGroupsPolicy: "Strict", fsGroup: 7 } as const;
  const edit = editOf("IfPossible", "5.12.0", { securityContext: { ...securityContext, supplementalGroups: [6] } })!;
  expect(JSON.parse(edit(edit(SPEC)))).toEqual({
    process: { user: { gid: 5, additionalGids: [5, 6, 7] } },
    mounts: [{ destination: "/v", options: ["ro", "rro"] }],
  });
});

it.each([
  ["5.10.0-9", {}],
  ["6.1.0", { runtimeClassName: "other" }],
])("fails or falls back without recursive read-only mounts: %s %j", (kernel, spec) => {
  expect(() => editOf("Enabled", kernel, spec)).toThrow("requested recursive read-only mode");
  expect(editOf("IfPossible", kernel, spec)).toBeUndefined();
});

/** Applies the edit twice to a container of a compose service. */
function edited(container: Omit<Container, "name">, given: object, annotations = {}) {
  const metadata = { name: "p", namespace: "shop", annotations: { [WARM_UP_SECONDS]: "6", ...annotations } };
  const volumes = [{ name: "v", emptyDir: { medium: "Memory" } }];
  const pod = { metadata, spec: { containers: [], volumes } } as Pod;
  const edit = securityEdit(pod, { name: "c", ...container }, "6.1.0", "sandbox") ?? String;
  return JSON.parse(edit(edit(JSON.stringify({ ...JSON.parse(SPEC), ...given }))));
}

it("restricts a compose service as Docker does, and takes no other mount option from an annotation", () => {
  const volumeMounts = [{ name: "v", mountPath: "/v", readOnly: true }];
  const annotations = { [`${PIDS_LIMIT}c`]: "9", [`${TMPFS_OPTIONS}v`]: "noexec,rw,rshared" };
  expect(edited({ securityContext: { runAsGroup: 5 }, volumeMounts }, { linux: {} }, annotations)).toEqual({
    process: { user: { gid: 5, additionalGids: [5] } },
    mounts: [{ destination: "/v", options: ["ro", "rro", "noexec"] }],
    linux: { resources: { pids: { limit: 9 } } },
  });
});

it("gives an image no part in the container that fills volumes, other than as read-only files", () => {
  const command = ["/.compose/bin/busybox", "sh", "-ec", "script", "populate-web"];
  const bind = (destination: string) => ({ destination, type: "bind", options: ["rbind", "rw"] });
  const spec = edited(
    { command, env: [{ name: "OWN" }], volumeMounts: [{ name: "v", mountPath: "/.compose/bin" }] },
    {
      root: { path: "rootfs" },
      process: { args: command, cwd: "/evil", env: ["LD_PRELOAD=/evil", "OWN=1"] },
      mounts: [{ destination: "/proc", type: "proc" }, bind("/.compose/bin"), bind("/.compose/bin/busybox")],
    },
  );
  expect(spec).toMatchObject({
    root: { path: "../sandbox/rootfs", readonly: true },
    process: { cwd: "/", env: ["OWN=1"] },
    mounts: [
      { destination: "/proc" },
      { destination: "/.compose/bin", options: ["rbind", "rw", "nosymfollow"] },
      { source: "rootfs", options: expect.arrayContaining(["ro", "noexec"]) },
    ],
  });
});

it("does not put an image volume behind a writable mount of the same path", () => {
  const mounts = [
    { destination: "/data", source: "image", options: ["ro"] },
    { destination: "/data/", source: "emptyDir", options: ["rw"] },
  ];
  const spec = JSON.parse(withImageSources(JSON.stringify({ mounts }), new Map([["/data", "part"]])));
  expect(spec.mounts).toMatchObject([{ source: "part" }, { source: "emptyDir" }]);
});
