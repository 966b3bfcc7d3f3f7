import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { PodPauses } from "../../runtime/pod-pauses.ts";
import type { SaveOptions } from "../repositories/snapshot-store.ts";
import { Instant, type InstantOptions } from "./instant.ts";
import { Staging } from "./staging.ts";

function temporary(): string {
  const dir = mkdtempSync(join(tmpdir(), "trireme-instant-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

/** Captures a single file on a disk without room. `onSave` stands for the time in which restic runs. */
async function capture(onSave: (path: string, options: SaveOptions) => void): Promise<Instant> {
  const path = join(temporary(), "file");
  const descriptor = openSync(path, "w");
  const saved = { id: "", at: 0, places: ["here"], problem: undefined };
  const { signal } = new AbortController();
  const instant = new Instant({
    store: {
      async save(_volume, _source, options) {
        expect(options.isDraft).toBe(true);
        onSave(path, options);
        return saved;
      },
      publish: async () => expect.unreachable(),
    },
    staging: new Staging(temporary(), async () => ({ bytes: 2 ** 60, inodes: 0 })),
    pauses: new PodPauses("/none", [], { pathOf: String }),
    writers: () => [],
    unrelated: () => [],
    maxPauseMs: 1000,
    isScheduled: false,
    startedAt: 0,
    signal,
  });
  onTestFinished(() => instant.close().then(() => closeSync(descriptor)));
  await instant.add({ metadata: { name: "v" }, spec: {} }, { path, descriptor });
  await instant.prepare(signal);
  while (!(await instant.finish(0, async () => true, signal)));
  return instant;
}

it("an upload during which a file has changed is no backup", async () => {
  await expect(capture((path) => writeFileSync(path, "x"))).rejects.toThrow("this node cannot pause");
});

it("a file that was written during the first upload has another ctime in the second", async () => {
  const ctimes = new Set<number>();
  await capture((path, { rereadsAll }) => {
    if (rereadsAll) writeFileSync(path, "x");
    ctimes.add(statSync(path).ctimeMs);
  });
  expect(ctimes.size).toBe(2);
});

it("begins again if the clock is set back, since later writes would look older than the copy", async () => {
  const now = vi.spyOn(Date, "now").mockReturnValue(Date.now() + 86_400_000);
  const { since } = await capture(() => now.mockRestore());
  expect(since).toBeLessThan(Date.now());
});

it("a copy is not discarded while it is uploaded", async () => {
  const staging = new Staging(temporary(), async () => ({ bytes: 0, inodes: 0 }));
  const dir = (await staging.acquire("v"))!;
  await staging.discard(() => false);
  expect(existsSync(dir)).toBe(true);
  staging.release("v");
  await staging.discard(() => false);
  expect(existsSync(dir)).toBe(false);
});

it("keeps at most four copiers running, however many volumes wait for a tenant's hook", async () => {
  const children = (): number => readFileSync(`/proc/self/task/${process.pid}/children`, "utf8").split(" ").length;
  const before = children();
  const instant = new Instant({
    staging: new Staging(temporary(), async () => ({ bytes: 0, inodes: 0 })),
    pauses: new PodPauses("/none", [], { pathOf: String }),
    writers: () => [],
  } as unknown as InstantOptions);
  onTestFinished(() => instant.close());
  for (const name of "abcde") await instant.add({ metadata: { name }, spec: {} }, { path: temporary() });
  expect(children() - before).toBeLessThanOrEqual(4);
  await instant.prepare(new AbortController().signal);
  expect(children() - before).toBeLessThanOrEqual(4);
}, 60_000);

it("gives two instants of a volume separate staging folders", async () => {
  const root = temporary();
  const staging = new Staging(root, async () => ({ bytes: 0, inodes: 0 }));
  for (const more of [{}, { stagingSuffix: ".fresh" }]) {
    const instant = new Instant({ staging, ...more } as InstantOptions);
    await instant.add({ metadata: { name: "v" }, spec: {} }, { path: root, descriptor: 0 });
    await instant.close();
  }
  expect(["v", "v.fresh"].filter((name) => existsSync(join(root, name)))).toEqual(["v", "v.fresh"]);
});
