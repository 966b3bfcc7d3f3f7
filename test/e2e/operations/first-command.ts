import { expect } from "vitest";
import { NEIGHBOUR, SHARED_STATE, expectUntouched } from "../shared-state.ts";
import { README, startMachine } from "./closed-machine.ts";

/** Runs the README's first command on a closed machine, whose state is compared before, during and after. */
export async function checkFirstCommand(mounts: string): Promise<void> {
  const sh = await startMachine(mounts);
  const before = await sh(`${NEIGHBOUR} && ${SHARED_STATE}`);
  const output = await sh(`${README[0]![0]} 2>&1`);
  expect(output).toContain("driver native");
  expect(await sh(`curl -fsS -m 30 ${/^http:\S+/m.exec(output)?.[0]}`)).toMatch(/^web-/);
  expect(await sh("ip -n tri-typed-fabric link show uplink")).toContain("LOWER_UP");
  expectUntouched(before, await sh(SHARED_STATE));

  // Without its link, the subnet must not follow the default route.
  expect(await sh("ip link del tri1 && ! ip route get 172.30.1.11 2>&1")).toContain("No route to host");
  await sh("./tri down --purge");
  expect(await sh(SHARED_STATE)).toBe(before);
}
