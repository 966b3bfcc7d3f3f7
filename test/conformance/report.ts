/** The relevant fields of Ginkgo's JSON report, which has one element per suite. */
export type GinkgoReport = readonly { readonly SpecReports: readonly SpecReport[] }[];

interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null;
  readonly LeafNodeType: string;
  readonly LeafNodeText: string;
  readonly State: string;
  readonly Failure?: { readonly Message: string };
}

/**
 * Returns `ok NAME` or `not ok NAME` for each selected test, and `not ok` for a failed setup. A test that skips itself is
 * listed with its reason, and not counted.
 */
export function resultLines(report: GinkgoReport): string {
  return report.flatMap(({ SpecReports }) => SpecReports.map(linesOf)).join("");
}

function linesOf({ ContainerHierarchyTexts, LeafNodeType, LeafNodeText, State, Failure }: SpecReport): string {
  const name = [...(ContainerHierarchyTexts ?? []), LeafNodeText].join(" ").trim() || LeafNodeType;
  if (State === "passed") return LeafNodeType === "It" ? `ok ${name}\n` : "";
  // The test was not selected.
  if (Failure === undefined) return "";
  return `${State === "skipped" ? "skipped" : "not ok"} ${name}\n  # ${Failure.Message.replaceAll("\n", "\n  # ")}\n`;
}
