/** How `tri status` shows the table of safeguards. Pure. */
import { type Verdict, safeguardWarnings } from "@trireme/health";
import { formatRows } from "../../kubectl/objects/output.ts";
import { plainLine } from "../../shared/colour.ts";

export function safeguardLines(verdict: Verdict): string[] {
  return safeguardWarnings(verdict).map(({ fix, text }) => plainLine(`warning: ${text}; run \`${fix}\``));
}

export function formatSafeguards({ safeguards }: Verdict): string {
  if (safeguards === undefined) return "";
  const rows = safeguards.map(({ expiryTime = "-", lastSuccessTime = "-", namespace, state, subject }) =>
    [namespace, subject, state, lastSuccessTime, expiryTime].map((cell) => plainLine(cell)),
  );
  return formatRows([["PROJECT", "SAFEGUARD", "STATE", "LAST SUCCESS", "EXPIRES"], ...rows]);
}
