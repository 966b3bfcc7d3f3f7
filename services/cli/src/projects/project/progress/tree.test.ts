import { afterEach, describe, expect, it, vi } from "vitest";
import { type Row, createTree } from "./tree.ts";

describe("the tree", () => {
  const failing: Row = {
    namespace: "app",
    name: "web",
    phase: "failing",
    ready: 0,
    desired: 1,
    status: "Exited with code 1",
    urls: [],
    log: "\u001B[2Joops",
  };
  const running: Row = { ...failing, phase: "ready", ready: 1, status: "Running", urls: ["http://a/"], log: undefined };
  const final = "app\n└─ web  1/1  Running\n";
  afterEach(() => void vi.unstubAllEnvs());

  function writes(mode: "tty" | "plain" | "json", end: "finish" | "abandon" = "finish"): string[] {
    const written: string[] = [];
    const tree = createTree({ columns: 20, rows: 10, isTTY: false, write: (text) => written.push(text) }, mode);
    tree.update([failing]);
    tree.update([failing]);
    tree[end]([running]);
    return written;
  }

  it("is redrawn within the width of a terminal", () => {
    expect(writes("tty")).toEqual(["app\n└─ web  0/1  Exited\n     log: oops\n", `\u001B[3F\u001B[J${final}`]);
  });

  it("is erased after a failure", () => {
    expect(writes("tty", "abandon").at(-1)).toBe("\u001B[3F\u001B[J");
  });

  it("prints each change once elsewhere, if it is verbose", () => {
    vi.stubEnv("TRIREME_VERBOSE", "1");
    expect(writes("plain")).toEqual(["  web: Exited with code 1 (0/1) | oops\n", final]);
    expect(writes("json").map((line) => JSON.parse(line))).toEqual(
      [failing, running].map((row) => ({ type: "service", ...row })),
    );
  });
});
