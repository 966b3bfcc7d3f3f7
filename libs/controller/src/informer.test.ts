import { STREAM_KEY_ANNOTATION } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { type Bus, type Envelope, StreamPublisher, StreamSigner, createMemoryHub } from "@trireme/bus";
import type { ApiObject, WatchEvent } from "@trireme/client";
import { describe, expect, it } from "vitest";
import type { LeaseObject } from "./election-lease.ts";
import type { ListWatch } from "./informer-types.ts";
import { type InformerOptions, createInformer } from "./informer.ts";
import { createStreamVerifier } from "./stream-verifier.ts";

const SUBJECT = "tri.v1.event.pods";

/** A fake apiserver and relay that share one event history. */
class Server implements ListWatch<ApiObject> {
  revision = 1;
  compacted = 0;
  reads: string[] = [];
  readonly objects = new Map<string, ApiObject>();
  private readonly history: { revision: number; event: WatchEvent<ApiObject> }[] = [];
  private readonly watchers = new Set<{ send(event: WatchEvent<ApiObject>): void; fail(error: Error): void }>();
  relay: StreamPublisher;
  private readonly bus: Bus;
  private readonly clock: ManualClock;
  private term = 0;
  signer = new StreamSigner();
  keyReads = 0;
  readonly sent: Envelope[] = [];

  constructor(bus: Bus, clock: ManualClock) {
    this.clock = clock;
    this.bus = bus;
    this.relay = this.newRelay();
  }

  newRelay(): StreamPublisher {
    this.term += 1;
    this.relay = new StreamPublisher({ epoch: String(this.term), publish: (s, bytes) => this.publish(s, bytes) });
    this.relay.open(SUBJECT, this.revision);
    return this.relay;
  }

  private publish(subject: string, payload: Uint8Array): void {
    const signed = this.signer.sign([{ subject, payload }], this.clock.now())[0]!;
    this.sent.push(signed);
    this.bus.publish(subject, signed.payload);
  }

  lease(name: string): Promise<LeaseObject> {
    this.keyReads += 1;
    const metadata = { name, namespace: "", annotations: { [STREAM_KEY_ANNOTATION]: this.signer.publicKey } };
    return Promise.resolve({ apiVersion: "coordination.k8s.io/v1", kind: "Lease", metadata, spec: {} });
  }

  write(name: string, type: WatchEvent<ApiObject>["type"] & ("ADDED" | "MODIFIED" | "DELETED"), labels = {}): void {
    this.revision += 1;
    const metadata = { namespace: "ns", name, resourceVersion: String(this.revision), labels };
    const object: ApiObject = { metadata };
    if (type === "DELETED") this.objects.delete(name);
    else this.objects.set(name, object);
    const event = { type, object };
    this.history.push({ revision: this.revision, event });
    for (const watcher of this.watchers) watcher.send(event);
    const body = { metadata };
    this.relay.event(SUBJECT, { revision: this.revision, type, key: `ns/${name}`, object: body });
  }

  get watching(): number {
    return this.watchers.size;
  }

  failWatches(error: Error): void {
    for (const watcher of [...this.watchers]) watcher.fail(error);
  }

  list() {
    this.reads.push("list");
    return Promise.resolve({ items: [...this.objects.values()], resourceVersion: String(this.revision) });
  }

  get(_: string, name: string) {
    const object = this.objects.get(name);
    if (object === undefined) return Promise.reject(new TriremeError("NotFound", name));
    return Promise.resolve(object);
  }

  watch: ListWatch<ApiObject>["watch"] = (options, onEvent) => {
    const from = Number(options.resourceVersion);
    this.reads.push(`watch ${from}`);
    if (from < this.compacted) return Promise.reject(new TriremeError("Expired", "too old"));
    return new Promise((resolve, reject) => {
      const watcher = {
        send: onEvent,
        fail: (error: Error) => {
          this.watchers.delete(watcher);
          reject(error);
        },
      };
      for (const { revision, event } of this.history) if (revision > from) onEvent(event);
      this.watchers.add(watcher);
      options.signal?.addEventListener("abort", () => {
        this.watchers.delete(watcher);
        resolve();
      });
    });
  };
}

async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await Promise.resolve();
}

async function setup(extra: Partial<InformerOptions<ApiObject>> = {}) {
  const clock = new ManualClock();
  const hub = createMemoryHub();
  const server = new Server(hub.connect(), clock);
  const verify = createStreamVerifier((name) => server.lease(name), clock);
  // The first message loads the key.
  verify(SUBJECT, server.sent[0]!.payload);
  await settle();
  const stream = { bus: hub.connect(), subject: SUBJECT, verify };
  const informer = createInformer({ name: "pods", listWatch: server, stream, clock, ...extra });
  const names = (): string[] =>
    informer
      .list()
      .map((o) => o.metadata.name ?? "")
      .toSorted();
  const publishBookmark = async (): Promise<void> => {
    server.relay.bookmarks(server.revision);
    await settle();
    clock.advance(1000);
    await settle();
  };
  return { clock, hub, server, informer, names, publishBookmark };
}

describe("informer on a hostile bus", () => {
  async function streaming() {
    const world = await setup();
    world.informer.start();
    await world.informer.synced;
    await world.publishBookmark();
    world.server.write("a", "ADDED");
    await settle();
    return { ...world, attacker: world.hub.connect() };
  }

  it.each(["unsigned", "of another key", "of another stream"])("ignores messages that are %s", async (how) => {
    const { attacker, clock, names, server } = await streaming();
    const [signer, subject] = how === "of another key" ? [new StreamSigner(), SUBJECT] : [server.signer, "other"];
    const signed = (payload: Uint8Array) => signer.sign([{ subject, payload }], clock.now())[0]!.payload;
    const forger = new StreamPublisher({
      epoch: "x",
      publish: (_, payload) => attacker.publish(SUBJECT, how === "unsigned" ? payload : signed(payload)),
    });
    forger.open(SUBJECT, 0);
    forger.event(SUBJECT, { revision: 8, type: "ADDED", key: "ns/evil", object: { metadata: { name: "evil" } } });
    await settle();
    forger.event(SUBJECT, { revision: 9, type: "DELETED", key: "ns/a" });
    await settle();
    expect([names(), server.keyReads]).toEqual([["a"], how === "unsigned" ? 1 : 2]);
  });

  it("is not taken back by a replay, and is stalled only until it expires", async () => {
    const { attacker, clock, hub, names, publishBookmark, server } = await streaming();
    await publishBookmark();
    const recorded = [...server.sent];
    server.write("a", "DELETED");
    await publishBookmark();
    hub.setUp(false);
    hub.setUp(true);
    const replayFor = async (seconds: number): Promise<void> => {
      for (let i = 0; i < seconds; i++) {
        for (const { payload } of recorded) attacker.publish(SUBJECT, payload);
        await settle();
        clock.advance(1000);
      }
    };
    await replayFor(1);
    hub.setNetwork(() => []);
    server.write("b", "ADDED");
    hub.setNetwork((envelope) => [envelope]);
    await replayFor(10);
    expect(names()).toEqual([]);
    await replayFor(24);
    expect(names()).toEqual(["b"]);
  });

  it("follows a relay with a new key, and loses nothing meanwhile", async () => {
    const { informer, names, publishBookmark, server } = await streaming();
    server.signer = new StreamSigner();
    server.newRelay();
    server.write("b", "ADDED");
    for (let i = 0; i < 3; i++) await publishBookmark();
    expect([names(), informer.mode, server.keyReads]).toEqual([["a", "b"], "stream", 2]);
  });
});

describe("informer", () => {
  it("lists, watches until the cache can follow the stream, then closes the watch", async () => {
    const { server, informer, names, publishBookmark } = await setup();
    server.write("a", "ADDED");
    informer.start();
    expect(informer.hasSynced).toBe(false);
    await informer.synced;
    server.write("b", "ADDED");
    expect([names(), informer.mode, server.watching]).toEqual([["a", "b"], "watch", 1]);
    await publishBookmark();
    expect([informer.mode, server.watching]).toEqual(["stream", 0]);
    server.write("c", "ADDED");
    server.write("a", "DELETED");
    await settle();
    expect(names()).toEqual(["b", "c"]);
    expect(server.reads).toEqual(["list", "watch 2"]);
  });

  it("survives a lost message, a new relay, silence and a disconnected bus, and returns to the stream", async () => {
    const { hub, server, informer, names, publishBookmark, clock } = await setup();
    informer.start();
    await informer.synced;
    await publishBookmark();
    hub.setNetwork(() => []);
    server.write("a", "ADDED");
    await settle();
    hub.setNetwork((envelope) => [envelope]);
    expect(names()).toEqual([]);
    server.write("b", "ADDED");
    await settle();
    expect([names(), informer.mode]).toEqual([["a", "b"], "watch"]);
    await publishBookmark();
    expect(informer.mode).toBe("stream");
    server.newRelay();
    await settle();
    expect([informer.mode, server.watching]).toEqual(["stream", 0]);
    clock.advance(4000);
    await settle();
    expect(informer.mode).toBe("watch");
    await publishBookmark();
    hub.setUp(false);
    server.write("c", "ADDED");
    await settle();
    expect([names(), informer.mode]).toEqual([["a", "b", "c"], "watch"]);
    hub.setUp(true);
    await publishBookmark();
    expect(informer.mode).toBe("stream");
    expect(server.reads.filter((read) => read === "list")).toHaveLength(1);
  });

  it("delays the fallback to a watch, and skips it if the stream resumes meanwhile", async () => {
    const { hub, server, informer, names, publishBookmark, clock } = await setup({ fallbackDelayMs: () => 500 });
    informer.start();
    await informer.synced;
    await publishBookmark();
    hub.setUp(false);
    hub.setUp(true);
    await publishBookmark();
    expect([informer.mode, server.reads]).toEqual(["stream", ["list", "watch 1"]]);
    hub.setUp(false);
    server.write("a", "ADDED");
    expect(names()).toEqual([]);
    clock.advance(500);
    expect(names()).toEqual(["a"]);
  });

  it("lists again on 410, retries a failed watch, and relists periodically", async () => {
    const { hub, server, informer, names, clock } = await setup();
    hub.setUp(false);
    informer.start();
    await informer.synced;
    server.failWatches(new TriremeError("ServiceUnavailable", "gone"));
    await settle();
    server.write("a", "ADDED");
    server.compacted = server.revision;
    clock.advance(50);
    await settle();
    expect(names()).toEqual(["a"]);
    expect(server.reads).toEqual(["list", "watch 1", "watch 1", "list", "watch 2"]);
    clock.advance(700_000);
    await settle();
    expect(server.reads.slice(5)).toEqual(["list", "watch 2"]);
  });

  it("relists a large cache less often", async () => {
    const { hub, server, informer, clock } = await setup();
    hub.setUp(false);
    for (let i = 0; i < 1000; i++) server.write(`p${i}`, "ADDED");
    informer.start();
    await informer.synced;
    const listsAfter = async (ms: number): Promise<number> => {
      clock.advance(ms);
      await settle();
      return server.reads.filter((read) => read === "list").length;
    };
    expect([await listsAfter(700_000), await listsAfter(2_000_000), await listsAfter(1_400_000)]).toEqual([2, 2, 3]);
  });

  it("notifies listeners of each change, new ones of cached objects, and survives one that throws", async () => {
    const { server, informer } = await setup();
    const seen: string[] = [];
    server.write("a", "ADDED");
    informer.onChange(() => {
      throw new Error("listener failed");
    });
    informer.onChange((change) => seen.push(`${change.type} ${change.key}`));
    informer.start();
    await informer.synced;
    server.write("a", "MODIFIED");
    const late: string[] = [];
    const stop = informer.onChange((change) => late.push(`${change.type} ${change.key}`));
    server.write("a", "DELETED");
    stop();
    server.write("a", "ADDED");
    expect(seen).toEqual(["added ns/a", "modified ns/a", "deleted ns/a", "added ns/a"]);
    expect(late).toEqual(["added ns/a", "deleted ns/a"]);
  });

  it("updates indexes, also those added later", async () => {
    const { server, informer } = await setup();
    const app = (o: ApiObject): string[] => [(o.metadata as { labels?: { app?: string } }).labels?.app ?? "none"];
    informer.addIndex("app", app);
    informer.start();
    await informer.synced;
    server.write("a", "ADDED", { app: "web" });
    server.write("b", "ADDED", { app: "web" });
    server.write("a", "MODIFIED", { app: "db" });
    informer.addIndex("late", app);
    const found = (name: string, value: string) => informer.byIndex(name, value).map((o) => o.metadata.name);
    expect([found("app", "web"), found("app", "db"), found("late", "db"), found("app", "none")]).toEqual([
      ["b"],
      ["a"],
      ["a"],
      [],
    ]);
    expect([informer.get("ns", "a")?.metadata.resourceVersion, informer.list("other")]).toEqual(["4", []]);
  });

  it("stops its watch, timers and notifications", async () => {
    const { server, informer, names } = await setup();
    informer.start();
    await informer.synced;
    informer.stop();
    server.write("a", "ADDED");
    await settle();
    expect([names(), server.watching, informer.mode]).toEqual([[], 0, "idle"]);
  });

  it("is synced after a restart only once it has listed again", async () => {
    const { server, informer, names } = await setup();
    informer.start();
    await informer.synced;
    informer.stop();
    server.write("a", "ADDED");
    const list = server.list.bind(server);
    server.list = () => settle().then(list);
    informer.start();
    await informer.synced;
    expect(names()).toEqual(["a"]);
  });
});
