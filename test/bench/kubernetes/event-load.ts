// The load of the part `events`. Values are the median milliseconds from the start of a write to its event.
import { sleep } from "@trireme/base";
import { Client } from "./client.ts";
import type { Job, Load, Reading } from "./load.ts";

const WRITES = 40;
const INTERVAL_MS = 50;
const BUSY_CLIENTS = 16;

export async function* eventLoad({ cluster: { servers, credentials }, rounds }: Job): Load {
  const [writer, other] = [servers[0]!, servers.at(-1)!].map(({ address }) => new Client(address, credentials));
  const watched = await writer!.createNamespace("watched");
  const busy = await writer!.createNamespace("busy");
  let count = 0;
  const create = (namespace: string) =>
    writer!.call("POST", `${namespace}/configmaps`, { metadata: { name: `map-${count++}` } });

  async function measure(figure: string, watcher: Client, busyClients: number): Promise<Reading[]> {
    let event = Promise.withResolvers<number>();
    const close = await watcher.watch(`${watched}/configmaps`, (line) => {
      if (line.includes('"ADDED"')) event.resolve(performance.now());
    });
    const delays: number[] = [];
    const loop = async (): Promise<void> => {
      while (delays.length < WRITES) await create(busy);
    };
    const loops = Array.from({ length: busyClients }, loop);
    for (; delays.length < WRITES; await sleep(INTERVAL_MS)) {
      event = Promise.withResolvers();
      const sentAt = performance.now();
      await create(watched);
      delays.push((await event.promise) - sentAt);
    }
    await Promise.all(loops);
    close();
    delays.sort((a, b) => a - b);
    return [{ figure, value: delays[WRITES >> 1]!, details: { maxMs: delays.at(-1)! } }];
  }

  await measure("warm-up", other!, BUSY_CLIENTS);
  yield [];
  for (let round = 0; round < rounds; round++) {
    yield measure("write to event, same server", writer!, 0);
    yield measure("write to event, other server", other!, 0);
    yield measure(`write to event, same server, beside ${BUSY_CLIENTS} writers`, writer!, BUSY_CLIENTS);
    yield measure(`write to event, other server, beside ${BUSY_CLIENTS} writers`, other!, BUSY_CLIENTS);
  }
}
