/**
 * `tri bench compose [ROUNDS]`: the time of everyday commands on a running project of three services. Each figure is the
 * median of ROUNDS rounds (default 9). The baseline is docker compose, in alternating runs.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { IMAGES } from "../differential/project.ts";
import { type Side, startDocker, startTrireme, writeImages } from "../differential/sides.ts";
import { must } from "../e2e/process.ts";
import { median, printFigure } from "./report/figures.ts";

const COMMANDS = {
  "apply without a change": ["up"],
  ps: ["ps"],
  exec: ["exec", "-T", "web", "true"],
  logs: ["logs"],
};

const service = (name: string, keys: object): object => ({
  image: IMAGES.plain,
  command: ["probe", "serve", name],
  restart: "always",
  ...keys,
});

const FILE = {
  services: {
    db: service("db", { volumes: ["data:/data/own"] }),
    api: service("api", { depends_on: ["db"] }),
    web: service("web", { depends_on: ["api"], ports: ["18080:8080"] }),
  },
  volumes: { data: {} },
};

async function timeMs({ env, folder: cwd, program, translate }: Side, args: readonly string[]): Promise<number> {
  const started = performance.now();
  await must(program, translate(args), { cwd, env, timeoutMs: 300_000 });
  return performance.now() - started;
}

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(mkdtempSync("/var/tmp/trireme-bench-"), (path) => rmSync(path, { recursive: true }));
const images = await writeImages(folder);
const docker = await startDocker(join(folder, "docker"), images, cleanup);
const trireme = await startTrireme(join(folder, "trireme"), images, cleanup);
// The time of a command includes the checkout's check for changes.
delete process.env.TRIREME_NO_BUILD;
for (const side of [docker, trireme]) {
  mkdirSync(side.folder, { recursive: true });
  writeFileSync(join(side.folder, "compose.yaml"), JSON.stringify(FILE));
  await timeMs(side, ["up"]);
}
for (const [figure, args] of Object.entries(COMMANDS)) {
  const values: number[] = [];
  const baselines: number[] = [];
  for (let round = 0; round < Number(process.argv[2] ?? 9); round++) {
    values.push(await timeMs(trireme, args));
    baselines.push(await timeMs(docker, args));
  }
  printFigure({ bench: "compose", figure, unit: "ms", value: median(values), baseline: median(baselines) });
}
