import type { Obstacle } from "../../../shared/doctor/privileges.ts";
import { type CheckResult, fail, ok } from "../../../shared/doctor/result.ts";
import type { DriverProbes } from "./choose.ts";

/** The results of `doctor` for a process that cannot run containers itself. They fail unless Docker can. */
export function checkDrivers(native: Obstacle, probes: DriverProbes): CheckResult[] {
  const docker = probes.docker();
  if (docker === undefined) {
    return [
      { level: "skip", check: "driver native", message: native.cause },
      ok("driver docker", "an engine responds, so tri up runs the local cluster in a container"),
    ];
  }
  return [
    fail("driver native", `no container can run: ${native.cause}`, native.fix),
    fail("driver docker", `no container can run: ${docker.cause}`, docker.fix),
    ...(probes.loopback() === undefined ? [ok("driver loopback", "tri up runs the servers, without nodes")] : []),
  ];
}
