import { readdirSync, statSync } from "node:fs";
import { loadavg } from "node:os";
import { sleep } from "@trireme/base";
import { STORAGE_DIR, mountsOn } from "../../csi/install.ts";
import { type Any, containerTask, getJson, isReady, triOk } from "../../e2e/cluster.ts";
import { expectThat, within } from "../../e2e/process.ts";
import { type BlogWriter, type Write, startStaleWriter } from "./writers.ts";

/** The verbs of `tri host` that cause and end each fault. */
export const FAULTS = { kill: "start", freeze: "thaw", cut: "heal" } as const;
export type Fault = keyof typeof FAULTS;

/** The seconds from the start of the fault's command to each event. */
export type Times = Record<"volume attached" | "container started" | "article stored" | "upload stored", number>;

/** Polls slowly, since each request costs a TLS handshake. */
const until = <T>(what: string, probe: () => Promise<T> | T): Promise<T> =>
  within(240_000, what, () => sleep(300).then(probe));

const database = (): Promise<Any> => getJson("pod", "postgres-0", "-n", "blog");

/** Returns when the first write that was sent after `time` was acknowledged. */
function acknowledged(what: string, writes: readonly Write[], time: number): Promise<number> {
  return until(`the blog stores ${what}`, () => {
    const write = writes.find(({ sentAt }) => sentAt > time);
    expectThat(write !== undefined, "none is acknowledged");
    return write.doneAt;
  });
}

const bothAcknowledged = ({ rows, uploads }: BlogWriter, time: number): Promise<[number, number]> =>
  Promise.all([acknowledged("an article", rows, time), acknowledged("an upload", uploads, time)]);

/** Fails the database's node until the blog works again. Throws if data is lost, or if two nodes could write. */
export async function runRound(fault: Fault, writer: BlogWriter): Promise<Times> {
  await bothAcknowledged(writer, Date.now() + 3_000);
  const old = await database();
  const node: string = old.spec.nodeName;
  const volume: string = (await getJson("pvc", "data", "-n", "blog")).spec.volumeName;
  const { pid } = await containerTask(old);
  const expectRefused = await startStaleWriter(`/proc/${pid}/root/var/lib/postgresql/data/stale`);

  const failedAt = Date.now();
  await triOk("host", fault, node);
  const downAt = Date.now();
  const next = await until("the database runs on another node", async () => {
    const { spec, status } = await database();
    expectThat(spec.nodeName !== node && "running" in status.containerStatuses[0].state, JSON.stringify(status));
    return spec.nodeName as string;
  });
  const startedAt = Date.now();
  const attached = readdirSync(`${STORAGE_DIR}/attached/${volume}`).join();
  expectThat(attached === next, `the volume is attached to ${attached}`);
  const movedAt = statSync(`${STORAGE_DIR}/attached/${volume}`).mtimeMs;
  const [rowAt, uploadAt] = await bothAcknowledged(writer, downAt);

  await triOk("host", FAULTS[fault], node);
  await expectRefused(movedAt);
  await until(`${node} has recovered`, () => expectRecovered(node, volume));
  await writer.verify();
  const seconds = (time: number): number => Math.round((time - failedAt) / 100) / 10;
  const times = {
    "volume attached": seconds(movedAt),
    "container started": seconds(startedAt),
    "article stored": seconds(rowAt),
    "upload stored": seconds(uploadAt),
  };
  console.error(`${fault} ${node}, load ${loadavg()[0]}: ${JSON.stringify(times)}`);
  return times;
}

async function expectRecovered(name: string, volume: string): Promise<void> {
  const node = await getJson("node", name);
  expectThat(isReady(node) && !node.spec.taints?.length, "it is not ready");
  const used: string[] = [...(node.status.volumesInUse ?? []), ...mountsOn(name)];
  expectThat(!used.some((one) => one.includes(volume)), `it uses ${used.join(", ")}`);
  for (const pod of (await getJson("pods", "-A")).items) {
    const isSettled =
      pod.metadata.deletionTimestamp === undefined && (isReady(pod) || pod.status.phase === "Succeeded");
    expectThat(isSettled, `pod ${pod.metadata.name} is not ready`);
  }
}
