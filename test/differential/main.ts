/** `tri test differential`. Goal: a project behaves as under docker compose. DESIGN.md describes the method. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { inspect, parseArgs } from "node:util";
import { type Both, type Difference, execute } from "./execute.ts";
import { generate, shrink } from "./generate.ts";
import { Reboots } from "./reboots.ts";
import type { Scenario } from "./scenario.ts";
import { type Side, startDocker, startTrireme, writeImages } from "./sides.ts";

const { values: flags } = parseArgs({
  options: {
    seed: { type: "string", multiple: true },
    /** Number of seeds, starting at --first. */
    seeds: { type: "string", default: "6" },
    first: { type: "string", default: "1" },
    /** The JSON that a failure has printed. */
    scenario: { type: "string", multiple: true },
    /** Number of scenarios that run at once. They wait most of the time. */
    jobs: { type: "string", default: "8" },
    /** Maximum number of runs that shrink one difference. */
    shrink: { type: "string", default: "30" },
    /** Plants a difference: Trireme's `down` also deletes the volumes. */
    plant: { type: "boolean", default: false },
  },
});

function integer(text: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`"${text}" must be a whole number`);
  return Number(text);
}

function withPlantedDifference(side: Side): Side {
  return { ...side, translate: (args) => side.translate(args[0] === "down" ? [...args, "--volumes"] : args) };
}

function describe(scenario: Scenario, { mismatches, output }: Difference): string {
  const lines = mismatches.map(
    ({ aspect, docker, service, trireme }) =>
      `${service} ${aspect}: Docker ${inspect(docker)}, Trireme ${inspect(trireme)}`,
  );
  const json = JSON.stringify(scenario).replaceAll("'", String.raw`\u0027`);
  return [...lines, `./tri test differential --scenario '${json}'`, output].join("\n").replaceAll(/^/gm, "    ");
}

async function check(sides: Both<Side>, name: string, whole: Scenario): Promise<void> {
  let difference = await execute(sides, reboots, whole);
  if (difference === undefined) return console.log(`ok ${name}: no difference in ${whole.steps.length} steps`);
  process.exitCode = 1;
  const scenario = { ...whole, steps: whole.steps.slice(0, difference.at + 1) };
  console.log(`not ok ${name}: differs after step ${scenario.steps.length}\n${describe(scenario, difference)}`);
  const { aspect } = difference.mismatches[0]!;
  const search = shrink(scenario, maxRuns);
  let next = search.next();
  while (!next.done) {
    const found = await execute(sides, reboots, next.value);
    const isSame = found !== undefined && found.mismatches.some((one) => one.aspect === aspect);
    if (isSame) difference = found;
    next = search.next(isSame);
  }
  if (next.value !== scenario) console.log(`${name}, shrunk:\n${describe(next.value, difference)}`);
}

const jobs = Math.max(1, integer(flags.jobs));
const maxRuns = integer(flags.shrink);
const seeds =
  flags.seed?.map(integer) ?? Array.from({ length: integer(flags.seeds) }, (_, i) => integer(flags.first) + i);
const queue = (
  flags.scenario?.map((json, i) => [`scenario ${i + 1}`, JSON.parse(json) as Scenario] as const) ??
  seeds.map((seed) => [`seed ${seed}`, generate(seed)] as const)
).values();

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(mkdtempSync("/var/tmp/trireme-differential-"), (path) =>
  rmSync(path, { recursive: true }),
);
const images = await writeImages(folder);
const docker = await startDocker(join(folder, "docker"), images, cleanup);
const trireme = await startTrireme(join(folder, "trireme"), images, cleanup);
const sides = { docker, trireme: flags.plant ? withPlantedDifference(trireme) : trireme };
const reboots = new Reboots(() => Promise.all([docker.reboot(), trireme.reboot()]));
const workers = Array.from({ length: jobs }, async () => {
  for (const [name, scenario] of queue) {
    await check(sides, name, scenario).catch((error: unknown) => {
      process.exitCode = 1;
      console.log(`not ok ${name}: ${inspect(error)}`);
    });
  }
});
await Promise.all(workers);
