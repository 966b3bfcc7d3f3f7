import { expect, it } from "vitest";
import { type Selected, type Show, runSuites } from "./suites.ts";

const resultOf = (suite: string) => ({ suite, passed: 1, failed: 0, skipped: 0, seconds: 0, failures: [] });

it("runs a suite together with another, and prints its output in its own turn", async () => {
  const events: string[] = [];
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  const suites: Selected[] = [
    { name: "first", help: "-", args: [], run: async () => (events.push("first"), resultOf("first")) },
    {
      name: "second",
      args: [],
      help: "-",
      run: async () => {
        events.push("second");
        release();
        return resultOf("second");
      },
    },
    {
      name: "beside",
      help: "-",
      beside: "second",
      args: ["--ci"],
      run: async (_root, extra, show: Show = () => undefined) => {
        events.push(`beside ${extra.join(" ")}`);
        show("early output\n");
        await held;
        return resultOf("beside");
      },
    },
  ];
  let shown = "";
  const results = await runSuites("/", suites, (text) => (shown += text.toString()));
  expect(results.map(({ suite }) => suite)).toEqual(["first", "second", "beside"]);
  expect(events).toEqual(["first", "beside --ci", "second"]);
  expect(shown).toBe("\n== first: -\n\n== second: -\n\n== beside: -\nearly output\n");
});

it("reports the failure of such a suite in its own turn", async () => {
  const suites: Selected[] = [
    { name: "one", help: "-", args: [], run: async () => resultOf("one") },
    { name: "two", help: "-", args: [], beside: "one", run: () => Promise.reject(new Error("no bash")) },
  ];
  await expect(runSuites("/", suites, () => undefined)).rejects.toThrow("no bash");
});
