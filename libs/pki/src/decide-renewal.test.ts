import { describe, expect, it } from "vitest";
import { decideRenewal } from "./decide-renewal.ts";

const MINUTE = 60_000;
const HOUR = 3_600_000;
const year = { fromMs: 0, toMs: 365 * 24 * HOUR };
const day = { fromMs: 0, toMs: 24 * HOUR };

describe("a renewal", () => {
  it("is due after two thirds of the lifetime, separately for certificates and bus claims", () => {
    expect(decideRenewal([year], [day], 15 * HOUR)).toMatchObject({ certificates: false, bus: false });
    expect(decideRenewal([year], [day], 16 * HOUR)).toMatchObject({ certificates: false, bus: true });
    expect(decideRenewal([year], [], 244 * 24 * HOUR)).toMatchObject({ certificates: true, bus: false });
  });

  it("is due with the first expiry, and after it", () => {
    expect(decideRenewal([year, day], [], 20 * HOUR).certificates).toBe(true);
    expect(decideRenewal([], [day], 400 * HOUR).bus).toBe(true);
  });

  it("is due for certificates that are not valid yet", () => {
    expect(decideRenewal([year], [day], -1)).toMatchObject({ certificates: true, bus: false });
  });

  it("is checked when the first one is due, and at least once a minute", () => {
    const short = { fromMs: 0, toMs: 90_000 };
    expect(decideRenewal([year], [day], 16 * HOUR - 30_000).lookInMs).toBe(30_000);
    expect(decideRenewal([year], [short], 20_000).lookInMs).toBe(40_000);
    expect(decideRenewal([year], [], 0).lookInMs).toBe(MINUTE);
    expect(decideRenewal([], [], 0).lookInMs).toBe(MINUTE);
  });

  it("is retried more often near the expiry, with a minimum delay", () => {
    const retryMs = (hours: number): number => decideRenewal([], [day], hours * HOUR, 20).lookInMs;
    expect([16, 23.875, 23.999, 400].map(retryMs)).toEqual([MINUTE, 45_000, 10_000, 10_000]);
  });

  it("follows soon if another one became due in the meantime", () => {
    expect(decideRenewal([year], [day], 16 * HOUR).lookInMs).toBe(2000);
  });

  it("is retried with exponential backoff", () => {
    const waits = [1, 2, 3, 4, 20].map((failures) => decideRenewal([], [day], 16 * HOUR, failures).lookInMs);
    expect(waits).toEqual([2000, 8000, 32_000, MINUTE, MINUTE]);
    expect(decideRenewal([year], [], 0, 1).lookInMs).toBe(MINUTE);
  });
});
