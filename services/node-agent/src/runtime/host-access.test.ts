import { type Pod, ULIMITS, parseUlimits, podSecurityViolations } from "@trireme/api";
import { DEVICES } from "@trireme/contracts";
import { expect, it } from "vitest";
import { mountsAndDevices } from "../model/spec/devices.ts";
import { grantedLimit, withUlimits } from "./ulimits.ts";

it("makes devices only of hostPath volumes", () => {
  const volumeMounts = ["host", "own"].map((name) => ({ name, mountPath: `/${name}` }));
  const container = { name: "web", volumeMounts };
  const volumes = [
    { name: "host", hostPath: { path: "/dev/dri" } },
    { name: "own", emptyDir: {} },
  ];
  const pod: Pod = {
    metadata: { name: "web", annotations: { [`${DEVICES}web`]: "/host:rw,/own:rw,/dev/sda:rw" } },
    spec: { containers: [container], volumes },
  };
  expect(mountsAndDevices(pod, container, [{ containerPath: "/host" }, { containerPath: "/own" }])).toEqual({
    devices: [{ containerPath: "/host", hostPath: "/dev/dri", permissions: "rw" }],
    mounts: [{ containerPath: "/own" }],
  });
});

it.each([
  ["nofile=1:100", true, 100, false],
  ["nofile=1:65536", true, 4096, false],
  ["nproc=1:-1", true, 4096, false],
  ["nofile=1:-1", true, 2 ** 20, true],
  ["memlock=-1:-1", true, Infinity, true],
  ["memlock=-1:-1", false, 4096, true],
])("exceeds the node's limit for %s only if baseline forbids it", (text, canRaise, hard, isForbidden) => {
  const [wanted] = parseUlimits(text);
  expect(grantedLimit(wanted!, { hard: new Map([[wanted!.name, 4096]]), canRaise, maxFiles: 2 ** 20 }).hard).toBe(hard);
  const pod = { annotations: { [`${ULIMITS}web`]: text }, spec: { containers: [] } };
  expect(podSecurityViolations({ level: "baseline", version: "v1.25" }, pod).length > 0).toBe(isForbidden);
});

it("keeps the large numbers of a specification", () => {
  expect(withUlimits('{"process":{},"swap":9223372036854775807}', parseUlimits("core=0:-1"))).toBe(
    '{"process":{"rlimits":[{"type":"RLIMIT_CORE","soft":0,"hard":18446744073709551615}]},"swap":9223372036854775807}',
  );
});
