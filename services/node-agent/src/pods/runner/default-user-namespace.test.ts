import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { fitsUserNamespace } from "./default-user-namespace.ts";

const mountinfo = ["/ rw - ext4", "/secret rw - tmpfs", "/nas rw - nfs4", "/csi rw - xfs"]
  .map((mount) => `1 1 8:1 / ${mount} source rw`)
  .join("\n");

function fits(spec: Partial<Pod["spec"]>, path = "/data"): boolean {
  const annotations = { "container.apparmor.security.beta.kubernetes.io/c": "unconfined" };
  const pod = { metadata: { name: "p", annotations }, spec: { containers: [{ name: "c" }], ...spec } };
  return fitsUserNamespace(pod, [path], mountinfo);
}

it("gives a user namespace to a pod whatever its author sets", () => {
  expect([fits({}), fits({ hostUsers: true }), fits({}, "/secret/a"), fits({}, "/csi")]).not.toContain(false);
  expect(() => fits({ securityContext: { runAsUser: 65_536 } })).toThrow("has no id 65536");
});

it("runs a pod without one if an administrator's resources require that", () => {
  expect([
    fits({}, "/nas/a"),
    fits({ hostNetwork: true }),
    fits({ runtimeClassName: "gvisor" }),
    fits({ containers: [{ name: "c", volumeDevices: [{ name: "v", devicePath: "/dev/v" }] }] }),
    fits({ securityContext: { runAsUser: 65_536 } }, "/nas"),
  ]).not.toContain(true);
});
