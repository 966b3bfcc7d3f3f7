import { CLUSTER_NAMESPACE, type Verdict, isOfControlPlane, serverOf } from "@trireme/health";
import { type CheckResult, fail, ok, warn } from "./result.ts";

const CHECK = "control plane";

/** Returns the verdict's problems of servers and store. `own` is the server on which the doctor runs. Pure. */
export function checkControlPlane(
  { state, summary, problems }: Verdict,
  own?: { name: string; dir: string },
): CheckResult[] {
  const found = problems.filter((one) => one.namespace === CLUSTER_NAMESPACE && isOfControlPlane(one));
  if (found.length === 0)
    return [
      state === "Unknown"
        ? warn(CHECK, summary, "see `tri status`")
        : ok(CHECK, "the servers and the store have no alert"),
    ];
  return found.map((problem) => {
    // The fix for this server is this command.
    const isOwn = own !== undefined && serverOf(problem) === own.name;
    const remedy = isOwn ? `follow the other checks, or read the logs in ${own.dir}/log` : (problem.fix ?? "");
    return (problem.severity === "Critical" ? fail : warn)(CHECK, `${problem.summary}: ${problem.reason}`, remedy);
  });
}
