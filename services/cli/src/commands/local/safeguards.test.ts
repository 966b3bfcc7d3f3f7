import { verdictOf } from "@trireme/health";
import { expect, it } from "vitest";
import { formatSafeguards, safeguardLines } from "./safeguards.ts";

it("shows the warnings of the safeguards, and their table", () => {
  const since = "2026-01-01T00:00:00Z";
  const missing = { id: "a", type: "Channel", subject: "channel", since, warning: "no channel", fix: "tri notify add" };
  const safeguards = [
    { ...missing, state: "Off" },
    { id: "b", type: "Prune", subject: "prune", state: "Active", since, lastSuccessTime: since },
  ] as const;
  const verdict = verdictOf([{ metadata: { name: "kube-system" }, safeguards: [...safeguards] }]);
  expect(safeguardLines(verdict)).toEqual(["warning: no channel; run `tri notify add`"]);
  expect(formatSafeguards(verdict)).toMatch(/^kube-system +prune +Active +2026-01-01T00:00:00Z +-$/m);
});
