import { stripVTControlCharacters } from "node:util";
import { expect } from "vitest";
import { eventually } from "../process.ts";
import { NEIGHBOUR, SHARED_STATE, expectUntouched } from "../shared-state.ts";
import { README, startMachine } from "./closed-machine.ts";

/** Returns the lines that stay on a terminal, after the sequences with which `tri` erases its progress. */
function screenOf(output: string): string[] {
  const lines: string[] = [];
  for (const line of output.trimEnd().split(/\r?\n/)) {
    for (const [, count] of line.matchAll(/\p{Cc}\[(\d+)F/gu)) lines.length -= Number(count);
    lines.push(stripVTControlCharacters(line.split("\r").at(-1)!));
  }
  return lines;
}

/** Runs the README's first command on a closed machine, whose state is compared before, during and after. */
export async function checkFirstCommand(mounts: string, output: "pipe" | "terminal"): Promise<void> {
  const sh = await startMachine(mounts);
  const before = await sh(`${NEIGHBOUR} && ${SHARED_STATE}`);
  const shown = async (command: string): Promise<string[]> =>
    screenOf(await sh(output === "pipe" ? `${command} 2>&1` : `TERM=xterm script -qec '${command}' /dev/null`));
  const first = await shown(README[0]![0]!);
  expect(first.length, first.join("\n")).toBeLessThanOrEqual(15);
  const url = first.find((line) => line.startsWith("http:"))!;
  expect(await sh(`curl -fsS -m 30 ${url}`)).toMatch(/^web-/);
  await eventually("the status is healthy and short", async () => {
    const status = await shown("./tri status");
    expect(status.join("\n")).toMatch(new RegExp(`^demo +Healthy[ -]+${url}$[^]*\\(leader\\)[^]*^kubeconfig +/`, "m"));
    expect(status.length, status.join("\n")).toBeLessThanOrEqual(12);
  });
  expect(await sh("ip -n tri-typed-fabric link show uplink")).toContain("LOWER_UP");
  expectUntouched(before, await sh(SHARED_STATE));

  // Without its link, the subnet must not follow the default route.
  expect(await sh("ip link del tri1 && ! ip route get 172.30.1.11 2>&1")).toContain("No route to host");
  await sh("./tri down --purge");
  expect(await sh(SHARED_STATE)).toBe(before);
}
