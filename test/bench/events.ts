/**
 * `tri bench events [EVENT...] [SYSTEM...] [ROUNDS] [save]`: a visitor with a timeout of 30 s and no retry uses the blog
 * during each event. docs/reference/internals/measurements.md has the method.
 *
 * - EVENT: `move`, `release`, `restart`, `drain`, `reboot`, `link`, `power` or `return`. Default: all.
 * - SYSTEM: `trireme` or `compose`. Default: both.
 * - ROUNDS: default 1. Each round has new machines.
 *
 * It prints a line for each event. With `save`, these lines replace those of the same events and systems in docs/data,
 * from which `UPDATE=1 ./tri test tidy` writes the table of the README. It fails if the blog does not recover.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { BlogVisitor } from "../e2e/blog-visitor.ts";
import { expectThat, within } from "../e2e/process.ts";
import { ROOT } from "../runner/files.ts";
import { EVENTS, type Event, type Line, type Measure, parseLines } from "./events/table.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-events";
const { runCompose } = await import("./events/compose.ts");
const { runTrireme } = await import("./events/trireme.ts");

const SYSTEMS = { trireme: runTrireme, compose: runCompose };
const SAVED = join(ROOT, "docs/data/events.jsonl");
const RECOVERY_MS = 300_000;

const words = process.argv.slice(2);
const rounds = words.find((word) => /^[1-9]\d*$/.test(word));
const unknown = words.find((word) => ![rounds, "save"].includes(word) && !(word in EVENTS || word in SYSTEMS));
expectThat(unknown === undefined, `unknown argument "${unknown}": see test/bench/events.ts`);

/** Returns the keys that the arguments name, or else all. */
function selected<Key extends string>(choices: Record<Key, unknown>): Key[] {
  const all = Object.keys(choices) as Key[];
  return all.some((key) => words.includes(key)) ? all.filter((key) => words.includes(key)) : all;
}

const lines: Line[] = [];

/** Keeps only the last error of each kind of request. */
const format = (line: Line): string =>
  JSON.stringify({ bench: "events", ...line }, (key, value) => (key === "errors" ? value.slice(-1) : value));

function measureOf(system: Line["system"]): Measure {
  return async (event: Event, url, cause) => {
    const visitor = new BlogVisitor(url);
    const works = () =>
      within(RECOVERY_MS, "the blog works", async () => {
        for (const kind of ["page", "upload", "article"] as const) await visitor.visit(kind);
      });
    await works();
    const began = performance.now();
    const tallies = await visitor.during(() => cause().then(works));
    const seconds = Math.round((performance.now() - began) / 1000);
    const { article = [], upload = [] } = Object.groupBy(await visitor.takeLost(), ({ kind }) => kind);
    const lost = { upload: upload.length, article: article.length };
    lines.push({ system, event, load: loadavg()[0]!, seconds, lost, ...tallies });
    console.log(format(lines.at(-1)!));
  };
}

try {
  for (let round = 0; round < Number(rounds ?? 1); round++)
    for (const system of selected(SYSTEMS)) await SYSTEMS[system](selected(EVENTS), measureOf(system));
} finally {
  if (words.includes("save") && lines.length > 0) {
    const earlier = existsSync(SAVED) ? parseLines(readFileSync(SAVED, "utf8")) : [];
    const kept = earlier.filter((old) => !lines.some((one) => one.system === old.system && one.event === old.event));
    writeFileSync(SAVED, [...kept, ...lines].map((line) => `${format(line)}\n`).join(""));
  }
}
