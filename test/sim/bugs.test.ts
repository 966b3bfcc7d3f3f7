import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { BUGS } from "./bugs.ts";
import { BUGS as CONTROL_BUGS } from "./control/bugs.ts";
import { BUGS as PROJECT_BUGS } from "./control/projects/bugs.ts";
import { BUGS as DATA_BUGS } from "./data/bugs.ts";

const ROOT = join(import.meta.dirname, "../..");

describe("planted bugs", () => {
  it.each([...BUGS, ...CONTROL_BUGS, ...PROJECT_BUGS, ...DATA_BUGS])(
    "$name: applies to the current source",
    ({ changes }) => {
      for (const { file, from } of changes) {
        const folder = /^(state-store|controllers|scheduler|apiserver|node-agent|cli)\//.test(file)
          ? "services"
          : "libs";
        const text = readFileSync(join(ROOT, folder, file), "utf8");
        expect(text.split(from).length - 1, `occurrences in ${file} of ${from}`).toBe(1);
      }
    },
  );
});
