import { sleep } from "@trireme/base";
import { afterEach, describe, expect, it, vi } from "vitest";
import { createProgress, nextTickMs, partsOf } from "./progress.ts";

describe("createProgress", () => {
  it("prints a failed step and rethrows its error", async () => {
    const lines: string[] = [];
    const progress = createProgress((line) => void lines.push(line));
    await expect(progress.step("a thing", () => Promise.reject(new Error("broke\nbadly")))).rejects.toThrow("broke");
    expect(lines.join("")).toMatch(/^ {2}a thing: failed after 0\.\d s: broke\n$/);
  });

  afterEach(() => void vi.unstubAllEnvs());

  async function written(mode: string, verbose = ""): Promise<string> {
    vi.stubEnv("TRIREME_PROGRESS", mode).stubEnv("TRIREME_VERBOSE", verbose);
    let text = "";
    const progress = createProgress((line) => {
      text += line;
    });
    await partsOf("starting", progress).step("network", () => sleep(200));
    return text;
  }

  it("shows a part of a task only while it runs, unless it is verbose", async () => {
    expect(await written("tty")).toBe("\u001B[K  ... starting: network\r\u001B[K");
    expect(await written("plain", "1")).toMatch(/^ {2}network +\d+\.\d s\n$/);
  });

  it("prints five states in the first three minutes without a terminal, and then one a minute", () => {
    const times = [0];
    while (times.length < 7) times.push(nextTickMs(times.at(-1)!));
    expect(times.slice(1).map((ms) => ms / 1000)).toEqual([5, 15, 45, 105, 165, 225]);
  });
});
