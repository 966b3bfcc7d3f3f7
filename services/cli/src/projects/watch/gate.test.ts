import type { Deployment, Pod } from "@trireme/api";
import { BUSYBOX_IMAGE, COPY_TOOLS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { gatedWorkload, pathInGate } from "./gate.ts";

const own = [{ name: "conf", mountPath: "/app/conf" }];
const workload = {
  metadata: { name: "web" },
  spec: { template: { spec: { containers: [{ name: "web", image: "app", volumeMounts: own }] } } },
} as Deployment;
const { spec } = (gatedWorkload(workload, "web", ["/app", "/app/conf/a"], "") as Deployment).spec.template;

it("uses the service's image only as the source of a copy, without the service's volumes", () => {
  expect(spec.initContainers!.filter(({ image }) => image !== BUSYBOX_IMAGE)).toMatchObject([
    { command: expect.arrayContaining([`${COPY_TOOLS}/busybox`]), volumeMounts: [{ name: "watch-web" }] },
  ]);
});

it("sends each file to the volume that the service reads it from", () => {
  const volumeMounts = [...own, ...spec.containers[0]!.volumeMounts!];
  const pod = { spec: { containers: [{ name: "web", volumeMounts }] } } as Pod;
  const [copies, conf] = spec.initContainers!.at(-1)!.volumeMounts!.map(({ mountPath }) => mountPath);
  expect(pathInGate(pod, "watch-web", "/app/x")).toBe(`${copies}/${spec.containers[0]!.volumeMounts![0]!.subPath}/x`);
  expect(pathInGate(pod, "watch-web", "/app/conf/a")).toBe(`${conf}/a`);
});
