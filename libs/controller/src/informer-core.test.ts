import type { StreamMessage } from "@trireme/bus";
import type { ApiObject } from "@trireme/client";
import { describe, expect, it } from "vitest";
import { type InformerCommand, InformerCore, MAX_SILENT_TICKS } from "./informer-core.ts";

const pod = (name: string, revision: number): ApiObject => ({
  metadata: { namespace: "ns", name, resourceVersion: String(revision) },
});

function event(seq: number, revision: number, object: ApiObject | undefined, name = "a"): StreamMessage {
  const base = { v: 1, kind: "event", epoch: "7", seq, revision, type: "MODIFIED", key: `ns/${name}` } as const;
  return object === undefined ? base : { ...base, object: object as unknown as Readonly<Record<string, unknown>> };
}

function bookmark(
  seq: number,
  revision: number,
  more: { atRevision?: number; epoch?: string; through?: number; pauseMs?: number } = {},
): StreamMessage {
  return { v: 1, kind: "bookmark", epoch: "7", seq, revision, ...more };
}

/** Returns a core in stream mode at seq 0, with every change up to revision 10 cached. */
function streaming(objects: readonly ApiObject[] = []): InformerCore<ApiObject> {
  const core = new InformerCore<ApiObject>();
  core.start();
  core.onListed(1, objects, 10);
  core.onStream(bookmark(0, 10));
  expect(core.mode).toBe("stream");
  return core;
}

const types = (commands: readonly InformerCommand[]): string[] => commands.map((command) => command.type);

describe("InformerCore", () => {
  it("lists, watches from the list's revision, and follows the stream once the cache is as recent", () => {
    const core = new InformerCore<ApiObject>();
    expect(core.start().commands).toEqual([{ type: "list", session: 1, delayMs: 0 }]);
    expect(core.onListed(1, [pod("a", 4)], 10)).toEqual({
      changes: [{ type: "added", key: "ns/a", object: pod("a", 4) }],
      commands: [{ type: "watch", session: 2, delayMs: 0, from: 10 }],
    });
    expect(core.onStream(bookmark(3, 12)).commands).toEqual([]);
    expect(core.onWatchEvent(2, { type: "MODIFIED", object: pod("a", 12) }).changes[0]?.type).toBe("modified");
    // One event at revision 12 has arrived. Switch to the stream only if the bookmark confirms there are no others.
    expect(core.onStream(bookmark(3, 12, { atRevision: 2 })).commands).toEqual([]);
    expect(types(core.onStream(bookmark(3, 12, { atRevision: 1 })).commands)).toEqual(["closeWatch"]);
    expect([core.mode, core.complete]).toEqual(["stream", 12]);
  });

  it.each([
    ["a gap", (core: InformerCore<ApiObject>) => core.onStream(event(2, 12, pod("a", 12)))],
    ["a lost last message", (core: InformerCore<ApiObject>) => core.onStream(bookmark(1, 12))],
    ["a new relay", (core: InformerCore<ApiObject>) => core.onStream(bookmark(0, 12, { epoch: "8" }))],
    ["a disconnected bus", (core: InformerCore<ApiObject>) => core.onBusDown()],
  ])("watches the API from its revision after %s", (_, happen) => {
    const core = streaming();
    expect(happen(core).commands).toMatchObject([{ type: "watch", from: 10 }]);
    expect(core.mode).toBe("watch");
  });

  it("watches the API after several ticks without a message", () => {
    const core = streaming();
    for (let tick = 1; tick < MAX_SILENT_TICKS; tick++) core.onTick();
    core.onStream(bookmark(0, 10));
    for (let tick = 1; tick < MAX_SILENT_TICKS; tick++) expect(core.onTick().commands).toEqual([]);
    expect(core.onTick().commands).toMatchObject([{ type: "watch", from: 10 }]);
  });

  it("tolerates an announced pause of the bookmarks, and no more", () => {
    const core = streaming();
    core.onStream(bookmark(0, 10, { pauseMs: 20_000 }));
    for (let tick = 1; tick < 20 + MAX_SILENT_TICKS; tick++) expect(core.onTick().commands).toEqual([]);
    expect(core.onTick().commands).toMatchObject([{ type: "watch", from: 10 }]);
    core.onStream(bookmark(0, 10, { through: 15, pauseMs: 20_000 }));
    expect([core.mode, core.complete]).toEqual(["stream", 15]);
  });

  it("follows a new relay without a watch if the resource has not changed", () => {
    const core = streaming();
    expect(types(core.onStream(bookmark(0, 10, { epoch: "8" })).commands)).not.toContain("watch");
    expect(core.onStream({ ...event(1, 11, pod("a", 11)), epoch: "8" }).changes).toMatchObject([{ key: "ns/a" }]);
  });

  it("lists again, once, when the store's revision goes back", () => {
    const core = streaming([pod("lost", 10)]);
    core.onStream(bookmark(0, 10, { through: 12 }));
    const rolledBack = bookmark(0, 4, { epoch: "8", through: 5 });
    core.onStream(rolledBack);
    expect(core.onStream(rolledBack).commands).toMatchObject([{ type: "list", session: 4 }]);
    expect(core.onListed(4, [], 5).changes).toMatchObject([{ type: "deleted", key: "ns/lost" }]);
    core.onStream(rolledBack);
    expect([core.onStream(rolledBack).commands, core.mode]).toEqual([[], "stream"]);
  });

  it("switches to the stream although the watch lags behind it", () => {
    const core = streaming();
    core.onBusDown();
    for (const [seq, name] of ["a", "b", "c", "d"].entries())
      core.onStream(event(seq + 1, seq + 11, pod(name, seq + 11), name));
    expect(core.onWatchEvent(4, { type: "ADDED", object: pod("a", 11) }).commands).toEqual([]);
    const { changes, commands } = core.onWatchEvent(4, { type: "ADDED", object: pod("b", 12) });
    expect(changes.map(({ key }) => key)).toEqual(["ns/b", "ns/c", "ns/d"]);
    expect([types(commands), core.mode]).toEqual([["closeWatch"], "stream"]);
  });

  it.each([
    ["the bus disconnects", (core: InformerCore<ApiObject>) => core.onBusDown()],
    ["the relay falls silent", (core: InformerCore<ApiObject>) => [core.onTick(), core.onTick()]],
  ])("keeps a lagging watch if %s", (_, happen) => {
    const core = streaming();
    core.onBusDown();
    core.onStream(event(1, 11, pod("a", 11)));
    happen(core);
    core.onWatchEvent(4, { type: "ADDED", object: pod("a", 11) });
    core.onWatchEvent(4, { type: "ADDED", object: pod("b", 12) });
    expect(core.mode).toBe("watch");
  });

  it("ignores duplicate and late messages and those of a former relay", () => {
    const core = streaming();
    core.onStream(event(1, 11, pod("a", 11)));
    for (const message of [event(1, 11, pod("a", 11)), bookmark(0, 10), bookmark(9, 9, { epoch: "6" })]) {
      expect(core.onStream(message)).toEqual({ changes: [], commands: [] });
    }
    expect(core.mode).toBe("stream");
  });

  it("lists again when its revision has expired, and removes deleted objects", () => {
    const core = streaming([pod("a", 4), pod("b", 5)]);
    core.onBusDown();
    expect(core.onWatchEnded(4, "expired").commands).toMatchObject([
      { type: "closeWatch" },
      { type: "list", session: 5 },
    ]);
    const { changes } = core.onListed(5, [pod("b", 5), pod("c", 20)], 30);
    expect(changes.map((change) => `${change.type} ${change.key}`)).toEqual(["added ns/c", "deleted ns/a"]);
  });

  it("backs off while the API fails and resets after a success", () => {
    const core = new InformerCore<ApiObject>();
    core.start();
    const delays: number[] = [];
    for (let session = 1; session < 10; session++) {
      const [command] = core.onListFailed(session).commands;
      if (command?.type === "list") delays.push(command.delayMs);
    }
    expect(delays).toEqual([50, 100, 200, 400, 800, 1600, 3200, 5000, 5000]);
    core.onListed(10, [], 1);
    expect(core.onWatchEnded(11, "failed").commands).toMatchObject([{ delayMs: 50 }]);
  });

  it("fetches an object missing in its event, and drops the response if a later event overtook it", () => {
    const core = streaming();
    expect(core.onStream(event(1, 11, undefined)).commands).toMatchObject([{ type: "fetch", revision: 11 }]);
    expect(core.onStream(event(2, 12, undefined)).commands).toMatchObject([{ type: "fetch", revision: 12 }]);
    expect(core.onFetched(3, "ns/a", 11, pod("a", 11)).changes).toEqual([]);
    core.onStream(event(3, 15, pod("b", 15), "b"));
    expect(core.complete).toBe(10);
    expect(core.onFetched(3, "ns/a", 12, pod("a", 13)).changes).toHaveLength(1);
    expect(core.onStream(event(4, 13, pod("a", 13))).changes).toEqual([]);
    core.onStream(event(5, 16, pod("b", 16), "b"));
    expect(core.complete).toBe(15);
  });

  it("treats objects that do not match, or are not found, as deleted", () => {
    const core = new InformerCore<ApiObject>((object) => object.metadata.name !== "x");
    core.start();
    core.onListed(1, [pod("a", 4), pod("b", 5)], 10);
    core.onStream(bookmark(0, 10));
    core.onStream(event(1, 11, undefined));
    expect(core.onFetched(3, "ns/a", 11, undefined).changes).toMatchObject([{ type: "deleted", key: "ns/a" }]);
    const moved = { ...pod("x", 12) };
    expect(core.onStream(event(2, 12, moved, "b")).changes).toMatchObject([{ type: "deleted", key: "ns/b" }]);
  });

  it("returns to the watch when too many objects would have to be fetched", () => {
    const core = streaming();
    for (let i = 1; i <= 32; i++) core.onStream(event(i, 10 + i, undefined, `p${i}`));
    expect(core.onStream(event(33, 43, undefined, "p33")).commands).toMatchObject([{ type: "watch", from: 10 }]);
  });

  it("ignores all inputs after stop", () => {
    const core = streaming();
    core.stop();
    expect(core.onStream(event(1, 11, pod("a", 11))).changes).toEqual([]);
    expect(core.onBusDown().commands).toEqual([]);
    expect(core.mode).toBe("idle");
  });
});
