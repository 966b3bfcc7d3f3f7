import { isPodReady } from "@trireme/api";
import { isMember, memberReportOf } from "@trireme/contracts";
import type { Finding } from "./facts.ts";
import type { Workload } from "./grouping.ts";
import { listed } from "./text.ts";

/** Time to run the same `ALTER SYSTEM` on each member. */
const SETTINGS_DELAY_MS = 60_000;

/** Reports the parameters that `ALTER SYSTEM` has set on only some members of a database, or to different values. */
export function settingsFindings({ object, pods }: Workload): Finding[] {
  const reports = pods
    .filter((pod) => isMember(pod) && isPodReady(pod))
    .flatMap((pod) => memberReportOf(pod).altered ?? []);
  const names = new Set(reports.flatMap((one) => [...one.keys()]));
  const differing = [...names].filter((name) => new Set(reports.map((one) => one.get(name))).size > 1).toSorted();
  if (differing.length === 0) return [];
  const { name } = object.metadata;
  return [
    {
      id: `settings/${name}`,
      type: "SettingsDiffer",
      severity: "Warning",
      summary: `the members of ${name} have different settings`,
      reason: `ALTER SYSTEM changes only one member, so a failover or a restart changes ${listed(differing)}`,
      fix: `add -c ${differing[0]}=VALUE to the command of ${name}, and run ALTER SYSTEM RESET ${differing[0]} on each member`,
      delayMs: SETTINGS_DELAY_MS,
    },
  ];
}
