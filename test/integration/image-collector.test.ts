// Goal: under disk pressure, unused images are garbage collected unless they cannot be pulled again. Method: a real
// containerd and registry, and a disk whose usage the test determines.
import { writeFileSync } from "node:fs";
import { ManualClock } from "@trireme/base";
import { createCri } from "@trireme/cri";
import { DiskOwner, ImageCollector, PullRecords } from "@trireme/node-agent";
import { StateFile } from "@trireme/system";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type NodeHost, createNodeHost, smallImage } from "./node-host.ts";
import { PrivateRegistry } from "./registry.ts";

const SECRET = { namespace: "default", name: "s", uid: "u", hash: "h" };

describe("image garbage collection", () => {
  let host: NodeHost;
  let registry: PrivateRegistry;
  let cri: ReturnType<typeof createCri>;
  const clock = new ManualClock(0);

  const names = async (): Promise<string[]> => (await cri.listImages()).flatMap(({ repoTags }) => repoTags).toSorted();
  /** Loads an image from an archive. CRI lists it only after it has processed the event of the import. */
  const load = async (name: string): Promise<void> => {
    writeFileSync(`${host.dir}/small.tar`, await smallImage(name));
    host.ctr("images", "import", `${host.dir}/small.tar`);
    await expect.poll(names).toContain(name);
  };

  beforeAll(async () => {
    host = await createNodeHost(203);
    registry = await PrivateRegistry.start("172.30.203.254", 5443);
    registry.trust(host);
    cri = createCri({ socket: host.socket });
  });
  afterAll(async () => {
    cri?.close();
    await registry?.stop();
    host?.destroy();
  });

  it("removes unused images that the registry has, least recently used first", async () => {
    const records = new PullRecords(new StateFile(`${host.dir}/pulls.json`), clock, silentLogger);
    const pulled: string[] = [];
    for (const path of ["old:1", "used:1", "new:1", "last:1"]) {
      await load(`local.test/${path}`);
      const name = await registry.push(host.ctr, `local.test/${path}`, path);
      host.ctr("images", "rm", `local.test/${path}`);
      const id = await cri.pullImage(name, registry.credentials);
      await records.succeeded(name, id, SECRET);
      clock.advance(1000);
      pulled.push(name);
    }
    await load("local.test/by-hand:1");
    clock.advance(600_000);
    const [old = "", used = "", fresh = "", last = ""] = pulled;
    const before = await names();
    expect(before).toEqual(expect.arrayContaining([...pulled, "local.test/by-hand:1"]));

    let free = 14;
    const events: string[] = [];
    const record = (_: unknown, reason: string): void => void events.push(reason);
    const disk: DiskOwner = new DiskOwner({
      stocks: () => [collector.stock],
      readDisk: async () => ({ total: 100, free, reserve: 10 }),
      log: silentLogger,
    });
    const collector = new ImageCollector({
      cri: {
        ...cri,
        removeImage: (id) =>
          cri.removeImage(id).then(() => {
            free += 4;
          }),
      },
      records,
      pushed: {
        names: () => [],
        spare: () => [],
        ids: async () => new Map(),
        wasListed: async () => false,
        hasSynced: true,
      },
      disk,
      pods: () => [{ metadata: { name: "p" }, spec: { containers: [{ name: "c", image: used }] } }],
      node: () => ({ metadata: { name: "n1" } }),
      events: { normal: record, warning: record },
      clock,
      log: silentLogger,
    });
    collector.start();
    // The test runs each check itself.
    collector.stop();
    // Two images must be removed to get from 86 % below 80 %.
    await collector.collect();
    expect(await names()).toEqual(before.filter((name) => name !== old && name !== fresh));
    expect(events).toEqual([]);

    free = 16;
    await collector.collect();
    expect(await names()).toContain(last);
    await expect(collector.checkRoom(7)).rejects.toThrow('does not fit on the disk of node "n1"');

    // A replaced image has no name. It goes although the disk has room, once a second check finds it so.
    await load("local.test/replaced:1");
    const { id: replaced } = (await cri.imageStatus("local.test/replaced:1"))!;
    host.ctr("images", "rm", "local.test/replaced:1");
    await expect.poll(async () => (await cri.imageStatus(replaced))?.repoTags).toEqual([]);
    await collector.collect();
    expect(await cri.imageStatus(replaced)).toBeDefined();
    clock.advance(300_000);
    await collector.collect();
    expect(await cri.imageStatus(replaced)).toBeUndefined();

    // With the registry down, the image could not be pulled again, so it must be kept.
    await registry.stop();
    free = 5;
    await collector.collect();
    expect(await names()).toEqual(before.filter((name) => name !== old && name !== fresh));
    expect(events).toEqual(["FreeDiskSpaceFailed"]);
  });
});
