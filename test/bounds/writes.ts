// Checks that memory and disk usage stay bounded when a small set of keys is overwritten many times through one
// pipelined session.
import { errorFrom, sleep } from "@trireme/base";
import { diskBytes, residentBytes } from "../bench/store/kernel.ts";
import { LoopbackStores } from "../bench/store/loopback.ts";
import { MB, MIB, expectAtMost, note } from "./report.ts";

const IN_FLIGHT = 256;
const POLL_MS = 250;
const ATTEMPTS = 5;

/** Resident memory limit for 10 MB of live data, independent of the amount written. */
const RSS_BOUND = 250 * MB;
const DISK_PER_LIVE_BYTE = 3;
const DISK_EXTRA_BYTES = 192 * MIB;

export interface WritesOptions {
  readonly writtenBytes: number;
  readonly liveBytes: number;
  readonly valueBytes: number;
  /** Prints details of the memory usage. */
  readonly verbose: boolean;
}

/** Runs the write load and checks memory and disk usage against their limits. */
export async function boundWrites({ writtenBytes, liveBytes, valueBytes, verbose }: WritesOptions): Promise<void> {
  const stores = await LoopbackStores.start({ probed: verbose });
  const session = stores.session();
  try {
    const { term } = await stores.leader();
    const keys = Math.ceil(liveBytes / valueBytes);
    const puts = Math.ceil(writtenBytes / valueBytes);
    let peakDisk = 0;
    const look = setInterval(() => {
      for (const { dir } of stores.members) peakDisk = Math.max(peakDisk, diskBytes(dir));
    }, POLL_MS);
    const started = performance.now();
    let next = 0;
    const writer = async (): Promise<void> => {
      while (next < puts) {
        const i = next++;
        await retry(() =>
          session.put({ key: `/registry/bounds/${i % keys}`, value: Buffer.alloc(valueBytes, i % 251) }),
        );
      }
    };
    await Promise.all(Array.from({ length: IN_FLIGHT }, writer));
    const seconds = (performance.now() - started) / 1000;
    await sleep(2 * POLL_MS);
    clearInterval(look);
    note(
      `${puts} puts of ${valueBytes} B over ${keys} keys in ${seconds.toFixed(1)} s: ${Math.round(puts / seconds)}/s`,
    );
    for (const member of stores.members) {
      const { now, peak } = residentBytes(stores.pid(member));
      expectAtMost(`${member.name}: memory, max`, peak, RSS_BOUND, "MB");
      expectAtMost(`${member.name}: memory, at the end`, now, RSS_BOUND, "MB");
      if (verbose) {
        const { memory, work } = await stores.probe(member);
        note(JSON.stringify({ work, ...memory }));
      }
    }
    expectAtMost("disk usage, max of all members", peakDisk, DISK_PER_LIVE_BYTE * liveBytes + DISK_EXTRA_BYTES, "MB");
    expectAtMost("elections during the writes", Number((await stores.leader()).term - term), 0, "");
  } finally {
    await session.close();
    await stores.stop();
  }
}

/** Retries an idempotent write that got no response: a stall of one second can close the client's connection. */
export async function retry(write: () => Promise<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await write();
    } catch (error) {
      if (attempt === ATTEMPTS || !["Unknown", "Timeout", "ServiceUnavailable"].includes(errorFrom(error).code))
        throw error;
    }
  }
}
