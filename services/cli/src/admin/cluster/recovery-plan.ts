import type { RecoveryPlan } from "@trireme/operations";
import { printLine } from "../../kubectl/objects/output.ts";
import { formatTable } from "../../shared/table.ts";

/** The output of `node recover --dry-run -o json`, which `cluster add --replace` reads. */
export type ShownPlan = Pick<RecoveryPlan, "consequence" | "losesData" | "rows" | "spec" | "survivors" | "warnings">;

export function formatPlanJson({ consequence, losesData, rows, spec, survivors, warnings }: ShownPlan): string {
  return `${JSON.stringify({ spec, losesData, consequence, rows, survivors, warnings }, undefined, 2)}\n`;
}

export function printPlan({ rows, spec, survivors, warnings }: ShownPlan): void {
  if (rows.length > 0) process.stdout.write(formatTable([["VOLUME", "NEWEST COPY", "NEW NODE"], ...rows]));
  warnings.forEach(printLine);
  if (survivors.length === 0 || spec.survivingVolumes === "Restore") return;
  const command = `tri node recover ${spec.node} --restore-surviving`;
  printLine(`to return ${survivors.join(", ")} to the same backup, without their newer data, run \`${command}\``);
}
