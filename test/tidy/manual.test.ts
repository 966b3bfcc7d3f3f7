/**
 * Goal: the manual is readable as Markdown and agrees with the code. Method: each rule runs on the documents and on
 * planted violations; documented commands go through the parser of `tri`; the reference is generated and compared.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ALIASES } from "../../services/cli/src/commands/conventions.ts";
import { parseLines, renderTable } from "../bench/events/table.ts";
import { checkAnchors, checkLinkedNames, checkMarks, checkWidth, triCommandsOf } from "./documents.ts";
import { checkLayers } from "./layers.ts";
import { rejectionOf } from "./parser.ts";
import { renderEveryday, renderLosses, renderPlot, renderRush } from "./plot.ts";
import { renderReference } from "./reference.ts";
import { ROOT, type RepoFile, readRepo } from "./repo.ts";

process.env.TRIREME_ROOT = ROOT;
const files = readRepo();
const documents = files.filter(({ path }) => path.endsWith(".md"));
const texts = new Map(documents.map(({ path, text }) => [path, text]));
const pages = documents.filter(({ path }) => path.startsWith("docs/"));
const manual = [...pages, ...documents.filter(({ path }) => /^(?:README|CONTRIBUTING|SECURITY)\.md$/.test(path))];

const planted = (text: string): RepoFile => ({ path: "docs/x.md", text });
const shell = (code: string): string => `\`\`\`sh\n${code}\n\`\`\`\n`;

describe("the manual", () => {
  it("has no prose or table over 120 columns, nor has any other document", () => {
    expect(manual.length).toBeGreaterThan(30);
    expect(documents.flatMap(checkWidth)).toEqual([]);
    const long = "x".repeat(121);
    expect(checkWidth(planted(`${long}\n${shell(long)}| ${long} |\n${long.slice(1)}`))).toHaveLength(2);
  });

  it("links only to headings that exist, as do all other documents", () => {
    expect(documents.flatMap((file) => checkAnchors(file, texts))).toEqual([]);
    const links = `## A \`b\`, c\n${shell("# d")}[1](#a-b-c) [2](#d) [3](../README.md#trireme) [4](../README.md#e)`;
    expect(checkAnchors(planted(links), texts).map(({ message }) => message.split(" ")[0])).toEqual([
      "#d",
      "../README.md#e",
    ]);
  });

  it("links a name only to a source that has it, as do all other documents", () => {
    expect(documents.flatMap((file) => checkLinkedNames(file, files))).toEqual([]);
    const links = "[`campaign`](../libs/raft/src/election.ts) [`campaig`](../libs/raft/src/election.ts)";
    expect(checkLinkedNames(planted(links), files)).toHaveLength(1);
  });

  it("lists every page in its index", () => {
    const isListed = (path: string): boolean => texts.get("docs/README.md")!.includes(`](${path.slice(5)})`);
    expect(pages.map(({ path }) => path).filter((path) => !isListed(path))).toEqual(["docs/README.md"]);
  });

  it("has at most 25,000 words in the tutorial, the guides and the concepts", () => {
    const read = pages.filter(({ path }) => /^docs\/(?:tutorial|guides|concepts)\//.test(path));
    expect(read.flatMap(({ text }) => text.match(/\S+/g) ?? []).length).toBeLessThanOrEqual(25_000);
  });

  it("has every page but the index in one of its four folders", () => {
    const others = pages.filter(({ path }) => !/^docs\/(?:tutorial|guides|concepts|reference)\//.test(path));
    expect(others.map(({ path }) => path)).toEqual(["docs/README.md"]);
  });

  it("marks each shell block as run by a test or not", () => {
    expect(pages.flatMap((page) => checkMarks(page, files))).toEqual([]);
  });

  it.each([
    ["docs/reference/x.md", ["run: e2e", "not run"]],
    ["docs/guides/x.md", ["run: e2e/checked", "not run: it needs a provider"]],
  ])("accepts in %s only the marks %j", (path, accepted) => {
    const tests = [
      { path: "test/e2e/checked.test.ts", text: 'it("ends", expectAllTyped);' },
      { path: "test/e2e/unchecked.test.ts", text: `followPage("${path}");` },
    ];
    const run = ["soak", "e2e", "e2e/checked", "e2e/missing", "e2e/checked e2e/unchecked"].map((it) => `run: ${it}`);
    const isAccepted = (mark: string): boolean =>
      checkMarks({ path, text: `${shell("ls")}\n<!-- ${mark} -->` }, tests).length === 0;
    expect(["", ...run, "not run", "not run: it needs a provider"].filter(isAccepted)).toEqual(accepted);
  });

  it("lists the blocks that do not run on one screen", () => {
    expect(texts.get("docs/reference/not-run.md")!.split("\n").length).toBeLessThanOrEqual(24);
  });

  it("starts and ends the tutorial with the commands of the README", () => {
    const session = triCommandsOf(texts.get("docs/tutorial/README.md")!);
    const readme = triCommandsOf(texts.get("README.md")!);
    expect([readme[0], readme.at(-1)]).toEqual([session[0], session.at(-1)]);
  });

  it("names the exception in each paragraph of the README that says that Trireme updates without downtime", () => {
    const paragraphs = texts.get("README.md")!.split(/\n\n|\n(?=- )/);
    const claims = paragraphs.filter((text) => /Trireme[^]*\supdates\s[^.]*without\sdowntime/.test(text));
    expect(claims).not.toEqual([]);
    for (const text of claims) expect(text).toMatch(/only\swriter\sof\sa\svolume[^]*stops\sfirst/);
  });

  it("has a current reference; UPDATE=1 rewrites it", async () => {
    for (const [name, text] of Object.entries(await renderReference(files))) {
      const path = `docs/reference/${name}`;
      if (process.env.UPDATE === "1") writeFileSync(join(ROOT, path), text);
      else expect(texts.get(path), path).toBe(text);
    }
  });

  it("has a plot of the measured ratios; UPDATE=1 rewrites it", () => {
    const path = join(ROOT, "docs/images/beside-kubernetes.svg");
    const saved = (part: string): string => readFileSync(join(ROOT, `docs/data/kubernetes-${part}.jsonl`), "utf8");
    const plot = renderPlot(saved("api"), saved("pods"));
    if (process.env.UPDATE === "1") writeFileSync(path, plot);
    expect(plot).toContain("create Pod");
    expect(plot).toContain("30 ready pods");
    expect(readFileSync(path, "utf8")).toBe(plot);
  });

  it("has a plot of the losses of a machine; UPDATE=1 rewrites it", () => {
    const path = join(ROOT, "docs/images/beside-swarm.svg");
    const plot = renderLosses(readFileSync(join(ROOT, "docs/data/swarm.jsonl"), "utf8"));
    if (process.env.UPDATE === "1") writeFileSync(path, plot);
    expect(plot.match(/(?:leader|follower) lost/g)).toHaveLength(6);
    expect(readFileSync(path, "utf8")).toBe(plot);
  });

  it("has exactly the saved figures of `tri bench events` in the README; UPDATE=1 rewrites its table", () => {
    const path = join(ROOT, "README.md");
    const saved = join(ROOT, "docs/data/events.jsonl");
    const table = renderTable(parseLines(existsSync(saved) ? readFileSync(saved, "utf8") : ""));
    const place = /(?<=<!-- table of events -->\n\n)[^]*(?=<!-- end of table -->)/;
    if (process.env.UPDATE === "1") writeFileSync(path, readFileSync(path, "utf8").replace(place, table));
    expect(place.exec(readFileSync(path, "utf8"))?.[0]).toBe(table);
  });

  it("has a plot of a rush; UPDATE=1 rewrites it", () => {
    const path = join(ROOT, "docs/images/rush.svg");
    const plot = renderRush(readFileSync(join(ROOT, "docs/data/rush.jsonl"), "utf8"));
    if (process.env.UPDATE === "1") writeFileSync(path, plot);
    expect(plot).toContain("Medians of 3 rounds");
    expect(readFileSync(path, "utf8")).toBe(plot);
  });

  it("has a plot of the everyday figures; UPDATE=1 rewrites it", () => {
    const path = join(ROOT, "docs/images/beside-compose.svg");
    const saved = (part: string): string => readFileSync(join(ROOT, `docs/data/compose-${part}.jsonl`), "utf8");
    const plot = renderEveryday(["deploys", "crashes", "reboots", "idle"].map(saved).join(""));
    if (process.env.UPDATE === "1") writeFileSync(path, plot);
    expect(plot).toContain("one changed file");
    expect(readFileSync(path, "utf8")).toBe(plot);
  });

  it("lists each library in libs/README.md, as pure if the layer rules make it so", () => {
    const namesIn = (text: string): string[] =>
      [...text.matchAll(/^- \[([\w-]+)\]/gm)].map(([, name]) => name!).toSorted();
    const page = texts.get("libs/README.md")!;
    const libraries = files.flatMap(({ path }) => /^libs\/([^/]+)\/package\.json$/.exec(path)?.[1] ?? []).toSorted();
    const isPure = (name: string): boolean =>
      checkLayers({ path: `libs/${name}/src/x.ts`, text: "Date.now()" }).length > 0;
    expect(namesIn(page)).toEqual(libraries);
    expect(namesIn(page.split(/^## /m).find((section) => section.startsWith("Pure"))!)).toEqual(
      libraries.filter(isPure),
    );
  });
});

describe("documented commands", () => {
  /** Returns the errors of the parser for the `tri` commands of a document. No command runs. */
  async function errorsOf({ path, text }: RepoFile): Promise<string[]> {
    const errors: string[] = [];
    for (const args of triCommandsOf(text)) {
      const rejection = await rejectionOf(args);
      if (rejection !== undefined) errors.push(`${path}: tri ${args.join(" ")}: ${rejection}`);
    }
    return errors;
  }

  it("are accepted by the parser of tri", async () => {
    expect(manual.flatMap(({ text }) => triCommandsOf(text)).length).toBeGreaterThan(100);
    expect((await Promise.all(manual.map(errorsOf))).flat()).toEqual([]);
  });

  it("are also accepted if an alert names them", async () => {
    const sources = files.filter(({ path }) => /^libs\/health\/src\/\w+\.ts$/.test(path));
    // The placeholder stands for a name as well as for a number.
    const code = sources.map(({ text }) => text.replaceAll(/\$\{(?:`.*?`|.*?)\}/g, "1")).join("");
    const commands = code
      .replaceAll("--since 1 ", "--since 1h ")
      .replaceAll("-n 1", "-n shop")
      .match(/(?<=sh`|fix: ")tri [^`"]*/g)!;
    expect(commands.length).toBeGreaterThan(10);
    expect(await errorsOf(planted(shell(commands.join("\n"))))).toEqual([]);
  });

  it("have their full names in messages", () => {
    const names = Object.keys(ALIASES).filter((name) => name !== "backup");
    const old = new RegExp(`\\btri (?:${names.join("|")})\\b`);
    const sources = files.filter(({ path }) => /^(?:libs|services)\/.*\.tsx?$/.test(path));
    expect(sources.filter(({ text }) => old.test(text)).map(({ path }) => path)).toEqual([]);
  });

  it.each(["tri statsu", "./tri ps --bogus", "A=1 tri token mint", "ls | tri logs \\\n  --bogus", "tri explain a b"])(
    "detect a planted violation: %s",
    async (command) => {
      expect(await errorsOf(planted(shell(command)))).toHaveLength(1);
    },
  );

  it("end at comments, redirections and operators", () => {
    const text = shell(`tri a 'b c' > d\ntri e # f; tri x\ntri g | h && tri i`);
    expect(triCommandsOf(text)).toEqual([["a", "b c"], ["e"], ["g"], ["i"]]);
  });
});
