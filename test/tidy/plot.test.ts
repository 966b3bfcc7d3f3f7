import { expect, it } from "vitest";
import { renderRush } from "./plot.ts";

function line(system: string, secondsToEnough: number, failedPercent: number): string {
  const each = Array.from({ length: 70 }, () => 7);
  const lists = { arrivals: each, answers: each, failed: each, ready: each };
  return JSON.stringify({ system, secondsToEnough, failedPercent, ...lists });
}

it("labels a rush with the medians, and says if too few replicas became ready", () => {
  const lines = [line("A", 30, 1), line("A", 7.5, 0), line("A", 6, 0.52), line("B", 60, 80), '{"figure":"f"}'];
  const plot = renderRush(lines.join("\n"));
  expect(plot).toContain("8 replicas after 7.5 s, 0.5 % failed");
  expect(plot).toContain("8 replicas not within 60 s, 80 % failed");
  expect(plot).not.toContain("NaN");
});
