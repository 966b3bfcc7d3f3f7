import { readRotation } from "@trireme/pki";
import { type CheckResult, warn } from "./result.ts";

/** Reports an unfinished rotation of the CAs in the data directories of servers. `flags` select the cluster in the fix. */
export function checkRotation(dirs: readonly string[], flags: string): CheckResult[] {
  const [rotation] = dirs.flatMap((dir) => readRotation(`${dir}/pki`) ?? []);
  if (rotation === undefined) return [];
  const message = `a rotation is unfinished, in the phase "${rotation.phase}"`;
  return [
    warn("certificate authorities", message, "finish it while all machines run", `tri cluster certs rotate${flags}`),
  ];
}
