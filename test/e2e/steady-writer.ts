/**
 * `node steady-writer.ts KUBECONFIG RATE PREFIX`: creates RATE ConfigMaps per second in `default` with unique names
 * that start with PREFIX until its standard input ends. It prints a line when it starts, and a {@link SteadyReport} at
 * the end. Writes are paced by elapsed time, because timers fire less often on a loaded machine. It is a separate
 * process, so that the test does not delay its writes.
 */
import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import { followingClient } from "./following-client.ts";

/** The output of a writer. */
export interface SteadyReport {
  /** Names of the ConfigMaps whose creation was acknowledged. */
  readonly acknowledged: readonly string[];
  readonly failed: number;
  /** Error messages from the first few failures. */
  readonly errors: readonly string[];
  readonly perSecond: number;
}

const MAX_ERRORS = 10;
/**
 * Maximum number of in-flight writes, so that a restart interrupts no more writes on a slow machine than on a fast one.
 */
const MAX_OPEN = 10;

const [kubeconfig = "", rate, prefix] = process.argv.slice(2);
const perSecond = Number(rate);
const { client, close } = await followingClient(kubeconfig);
process.stdout.write("connected\n");
const maps = client.resource<ConfigMap>(CONFIGMAPS, "default");
const acknowledged: string[] = [];
const underWay = new Set<Promise<void>>();
const errors: string[] = [];
let failed = 0;
let number = 0;
const start = performance.now();

function write(): void {
  const name = `${prefix}-${number++}`;
  const writing = maps.create({ apiVersion: "v1", kind: "ConfigMap", metadata: { name } } as ConfigMap).then(
    () => void acknowledged.push(name),
    (error: Error) => {
      failed += 1;
      if (errors.length < MAX_ERRORS) errors.push(error.message);
    },
  );
  underWay.add(writing);
  void writing.finally(() => underWay.delete(writing));
}

const timer = setInterval(() => {
  const due = ((performance.now() - start) / 1000) * perSecond;
  while (number < due && underWay.size < MAX_OPEN) write();
}, 1000 / perSecond);

process.stdin.resume().once("end", () => {
  clearInterval(timer);
  void Promise.all(underWay).then(() => {
    const report = {
      acknowledged,
      failed,
      errors,
      perSecond: (acknowledged.length / (performance.now() - start)) * 1000,
    };
    process.stdout.write(JSON.stringify(report), () => close());
  });
});
