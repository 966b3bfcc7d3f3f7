/** Goal: the lists in test/guards match the sources. `./tri test guards` shows that their tests work. */
import { globSync } from "node:fs";
import { expect, it } from "vitest";
import { ADVICE, PLACES, UNLISTED } from "../guards/list.ts";
import { testFiles } from "../runner/files.ts";
import { ROOT, readRepo } from "./repo.ts";

const DESTRUCTIVE = [
  /(?<!this\.|private )\b(?:rm|unlink|f?truncate|rename|replaceFile|copyFile|cp)(?:Sync)?\(|\bremoveTree\(/,
  /\brm -|[[(](?:"rm"|"forget"),|(?:method: |\()"DELETE"/,
  /(?:await|ignor\w+\().*\.delete\(|\bdeleteTargets\(/,
];
/** A command for data with a name filled in, unlike those in help texts. */
const ADVISES =
  /(?:tri volume (?:import|export|move)|tri undo|delete (?:pvc|volume)|--reuse-volume|--switch-volumes) \$\{|patch pvc\/|--volumes`? deletes/;

const texts = new Map(readRepo().map(({ path, text }) => [path, text]));
const sources = [...texts.keys()].filter((path) => /^(?:libs|services)\/[^/]+\/src\/.*(?<!\.test)\.tsx?$/.test(path));
const matching = (...patterns: RegExp[]) =>
  sources.filter((path) => patterns.some((one) => one.test(texts.get(path)!)));

it("each guard occurs once in its file, and names a test beside the code", () => {
  const unit = new Set([...testFiles("unit"), ...testFiles("component")]);
  for (const { file, destroys, test, guards } of PLACES) {
    expect.soft(Boolean(destroys) && guards.length > 0 && unit.has(test), `the entry of ${file}`).toBe(true);
    for (const { it: title, code, without } of guards) {
      expect.soft(texts.get(file)?.split(code).length === 2, `${file} has once: ${code}`).toBe(true);
      expect.soft(texts.get(test)?.includes(title), `${test} has: ${title}`).toBe(true);
      expect.soft(without, `the replacement of ${code}`).toBeTypeOf("string");
    }
  }
});

it("each file with a destructive call is classified", () => {
  const open = new Set(matching(...DESTRUCTIVE).filter((path) => !PLACES.some(({ file }) => file === path)));
  for (const pattern of Object.values(UNLISTED).flat()) {
    const covered = globSync(pattern, { cwd: ROOT }).filter((file) => open.delete(file));
    expect.soft(covered, `remove ${pattern} from test/guards/unlisted.yaml`).not.toEqual([]);
  }
  expect([...open], "add these to test/guards/list or test/guards/unlisted.yaml").toEqual([]);
});

it("each file that advises a command for data is listed", () => {
  const open = matching(ADVISES).filter((file) => !(file in ADVICE));
  expect.soft(open, "add these to test/guards/advice.yaml").toEqual([]);
  for (const [file, commands] of Object.entries(ADVICE)) {
    for (const [command, test] of Object.entries(commands)) {
      expect.soft(texts.get(file)?.includes(command), `${file} has: ${command}`).toBe(true);
      expect.soft(test === null || texts.has(test), `${test} exists`).toBe(true);
    }
  }
});
