/**
 * Goal: the page "An hour in the source" is true. Method: types its commands on a cluster of its own, and looks for each
 * of its log lines and metrics in that cluster. `tidy` checks the names that its links point to.
 */
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { builderOf } from "@trireme/cli";
import { afterAll, expect, it } from "vitest";
import { apiRequest, towardsNodes } from "../api-request.ts";
import { CLUSTER, type ClusterStatus, ROOT, adminCredentials, ownCluster } from "../cluster.ts";
import { FILE_NAME, readSections } from "../page.ts";
import { eventually, must } from "../process.ts";

const PAGE = "docs/reference/internals/an-hour-in-the-source.md";
const NAME = `${CLUSTER.slice(0, 14)}-hour`;
const TIMEOUT_MS = 600_000;
/** Of the apiserver, the store, the scheduler and the controllers. */
const SERVER_PORTS = [6445, 2382, 10_259, 10_257];
const AGENT_PORT = 10_250;

const tri = ownCluster("hour");
/** Inside the checkout, so that the page's program finds the client. */
const folder = mkdtempSync(join(ROOT, ".build/hour-"));
symlinkSync(join(ROOT, "tri"), join(folder, "tri"));

async function loadNginx(): Promise<void> {
  process.env.TRIREME_ROOT = ROOT;
  const [builder, ...args] = builderOf(join(import.meta.dirname, "nginx"));
  await must(builder!, args, { timeoutMs: TIMEOUT_MS });
  await tri(`image load ${args.at(-1)}/images.tar`);
}

/** Returns the fields of a log line, with the values of those that are the same in each run. */
function shapeOf(line: string): string {
  const fields: Record<string, unknown> = JSON.parse(line);
  const { component, election, level, msg, role } = fields;
  return JSON.stringify([Object.keys(fields), level, component, election, role, msg]);
}

function logLinesSince(time: string): string[] {
  const files = globSync(`/var/lib/trireme/${NAME}/hosts/*/log/{store,control}.log`);
  const lines = files.flatMap((file) => readFileSync(file, "utf8").split("\n"));
  return lines.filter((line) => (/"time":"([^"]+)"/.exec(line)?.[1] ?? "") >= time);
}

/** Returns the samples above zero, of all machines that run. */
async function scrape(): Promise<string[]> {
  const { kubeconfig, nodes, servers }: ClusterStatus = JSON.parse(await tri("status -o json"));
  const { ca, cert, key } = await adminCredentials(kubeconfig);
  const request = { method: "GET", path: "/metrics" };
  const running = servers.filter(({ pids }) => pids.control > 0);
  const responses = await Promise.all([
    ...running.flatMap(({ address }) =>
      SERVER_PORTS.map((port) => apiRequest(`${address}:${port}`, { ca, cert, key }, request)),
    ),
    ...nodes.map(({ address }) =>
      apiRequest(`${address}:${AGENT_PORT}`, towardsNodes({ ca, cert, key }, NAME), request),
    ),
  ]);
  const samples = responses.flatMap(({ body }) => String(body).split("\n"));
  return samples.filter((sample) => Number(sample.split(" ").at(-1)) > 0);
}

const seriesOf = (sample: string): string => sample.slice(0, sample.lastIndexOf(" "));

/** Waits until `read` returns a match for each line of a block, and prints the matches, from which the page is updated. */
async function expectLines(block: string, read: () => Promise<string[]>, keyOf: (line: string) => string) {
  const wanted = block.trimEnd().split("\n");
  const found = await eventually(`the cluster has lines like\n${block}`, async () => {
    const lines = await read();
    return wanted.map((line) => {
      const match = lines.find((one) => keyOf(one) === keyOf(line));
      expect(match, `${line}\nthe last lines:\n${lines.slice(-30).join("\n")}`).toBeDefined();
      return match;
    });
  });
  console.log(found.join("\n"));
}

afterAll(async () => {
  await tri("down --purge");
  rmSync(folder, { recursive: true });
}, TIMEOUT_MS);

it("runs each command, and finds each log line and metric", { timeout: TIMEOUT_MS }, async () => {
  let typedAt = "";
  for (const { blocks, heading } of readSections(PAGE)) {
    for (const { code, language } of blocks) {
      if (language === "sh") {
        typedAt = new Date().toISOString();
        await must("sh", ["-ec", code.replaceAll(/\bhour\b/g, NAME)], {
          cwd: folder,
          env: { TRIREME_CLUSTER: NAME },
          timeoutMs: TIMEOUT_MS,
        });
      } else if (language === "jsonl") {
        await expectLines(code, async () => logLinesSince(typedAt), shapeOf);
      } else if (language === "text") {
        await expectLines(code, scrape, seriesOf);
      } else {
        writeFileSync(join(folder, FILE_NAME.exec(code)![1]!), code);
      }
    }
    if (heading === "Start a cluster") await loadNginx();
  }
  expect(typedAt).not.toBe("");
});
