import type { Pod } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { BUSYBOX_IMAGE, heldImageName, projectImageName } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { beforeEach, describe, expect, it } from "vitest";
import type { ContainerFact, ImageFact } from "../../model/facts.ts";
import { ImagePuller } from "./image-puller.ts";
import { PullRecords } from "./pull-records.ts";

const pod: Pod = { metadata: { name: "p", namespace: "ns", uid: "u" }, spec: { containers: [] } };
const PINNED = `app:1@sha256:${"a".repeat(64)}`;
const HELD = heldImageName("ns", PINNED);
const OWN_BUSYBOX = projectImageName("ns", BUSYBOX_IMAGE);
const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("ImagePuller", () => {
  let clock: ManualClock;
  let events: string[];
  /** Callbacks that complete or fail the in-flight pulls, by image. */
  let running: Map<string, { resolve: (id: string) => void; reject: (error: Error) => void }>;
  let calls: string[];
  let local: Map<string, string>;
  let isRuntimeDown: boolean;
  /** Pushed images that are available from other nodes. */
  let pushed: Map<string, string>;
  let puller: ImagePuller;

  beforeEach(() => {
    clock = new ManualClock(0);
    events = [];
    running = new Map();
    calls = [];
    local = new Map();
    isRuntimeDown = false;
    pushed = new Map();
    const record = (_: unknown, reason: string, message: string): void => void events.push(`${reason}: ${message}`);
    puller = new ImagePuller({
      quarantine: { run: (_namespace, _image, call) => call() },
      bundled: async () => "sha256:kit",
      projectOf: (namespace) => namespace.replace(/-copy$/, ""),
      cri: {
        imageStatus: async (name) => {
          if (isRuntimeDown) throw new TriremeError("ServiceUnavailable", "no connection");
          const id = local.get(name) ?? [...local.values()].find((one) => one === name);
          const image = {
            id: id!,
            repoTags: [...local].flatMap(([tag, one]) => (one === id ? [tag] : [])),
            repoDigests: [],
            size: 1234n,
            username: "",
            pinned: false,
          };
          return id === undefined ? undefined : { ...image, uid: undefined, spec: undefined };
        },
        listDownloads: async () => [{ offset: 3n << 20n, total: 10n << 20n }],
        pullImage: (name, credentials, signal) => {
          calls.push(credentials === undefined ? name : `${name} as ${credentials.username}`);
          return new Promise((resolve, reject) => {
            running.set(name, { resolve, reject });
            signal?.addEventListener("abort", () => reject(signal.reason));
          });
        },
      },
      secrets: async () => undefined,
      nodeCredentials: (image) => (image.startsWith("private") ? [{ username: "node", password: "expired" }] : []),
      records: new PullRecords({ path: "", save: async () => undefined }, clock, silentLogger),
      pushed: {
        includes: (name) => name.startsWith("pushed") || name === HELD || name === OWN_BUSYBOX,
        provide: async (name) => {
          const id = pushed.get(name);
          if (id === undefined) throw new TriremeError("NotFound", "no other node has it");
          return { id, copied: true };
        },
      },
      events: { normal: record, warning: record },
      clock,
    });
  });

  const ensure = (image: string, failures = 0, policy = "IfNotPresent"): Promise<ImageFact | undefined> =>
    puller.ensure(pod, { type: "pullImage", image, policy, failures }, []);

  it("backs off from 10 s to 5 minutes", async () => {
    const delays: number[] = [];
    for (const failures of [0, 1, 4, 5, 100]) {
      const result = ensure("a:1", failures);
      await settle();
      running.get("a:1")!.reject(new TriremeError("NotFound", "no such image"));
      const fact = await result;
      expect(fact).toMatchObject({ state: "failed", reason: "ErrImagePull", failures: failures + 1 });
      delays.push((fact as { retryAt: number }).retryAt);
    }
    expect(delays).toEqual([10_000, 20_000, 160_000, 300_000, 300_000]);
    expect(events.slice(0, 3)).toEqual([
      'Pulling: Pulling image "a:1"',
      expect.stringMatching(/^Failed: Failed to pull image "a:1": no such image\. Check the name/),
      "Failed: Error: ErrImagePull",
    ]);
  });

  it("tries the node's credentials, then none, and reports the error of the former", async () => {
    const result = ensure("private:1");
    for (const message of ["401 Unauthorized", "anonymous pull failed"]) {
      await settle();
      running.get("private:1")!.reject(new TriremeError("InternalError", message));
    }
    expect(await result).toMatchObject({ message: expect.stringMatching(/^401 Unauthorized.*`tri login docker.io`/) });
    expect(calls).toEqual(["private:1 as node", "private:1"]);
  });

  it("retries soon while the runtime restarts", async () => {
    isRuntimeDown = true;
    expect(await ensure("a:1", 3)).toMatchObject({ reason: "ImageInspectError", failures: 3, retryAt: 1000 });
  });

  it("shares pulls of one image, and runs three at once", async () => {
    const results = ["a:1", "a:1", "b:1", "c:1", "d:1"].map((image) => ensure(image));
    await settle();
    expect(calls).toEqual(["a:1", "b:1", "c:1"]);
    clock.advance(30_000);
    await settle();
    expect(events).toContain('Pulling: Image "d:1" is still waiting for other pulls to finish after 30s');
    expect(events).toContain(
      'Pulling: Still pulling image "a:1" after 30s: downloaded 3.0 of 10.0 MiB of the layers in progress',
    );
    for (const image of ["a:1", "b:1", "c:1", "d:1"]) {
      clock.advance(1000);
      local.set(image, `id-${image}`);
      running.get(image)!.resolve(`id-${image}`);
      await settle();
    }
    expect((await Promise.all(results)).map((fact) => fact?.state)).toEqual(results.map(() => "present"));
    expect(events.at(-1)).toBe(
      'Pulled: Successfully pulled image "d:1" in 3.0s (34.0s including waiting). Image size: 1234 bytes.',
    );
    const { length } = events;
    clock.advance(3_600_000);
    await settle();
    expect(events).toHaveLength(length);
  });

  /** Starts a pull for a pod, and returns a function that ends the pod. */
  async function pullIn(namespace: string, image: string): Promise<() => Promise<void>> {
    const abort = new AbortController();
    const step = { type: "pullImage", image, policy: "Always", failures: 0 } as const;
    const result = puller.ensure({ ...pod, metadata: { name: "p", namespace } }, step, [], abort.signal);
    await settle();
    return async () => {
      abort.abort();
      expect(await result).toBeUndefined();
      await settle();
    };
  }

  it("pulls an image for which another namespace waits behind stalled pulls", async () => {
    for (const image of ["a:1", "b:1", "c:1", "d:1", "e:1"]) await pullIn("greedy", image);
    await pullIn("ns", "e:1");
    expect(calls).toEqual(["a:1", "b:1", "c:1", "e:1"]);
  });

  it("gives a project and its copies one share", async () => {
    for (const image of ["a:1", "b:1", "c:1"]) await pullIn("greedy", image);
    await pullIn("greedy-copy", "d:1");
    expect(calls).toEqual(["a:1", "b:1", "c:1"]);
  });

  it("cancels a running or waiting pull with its last pod", async () => {
    const ends = [];
    for (const image of ["a:1", "a:1", "b:1", "c:1", "d:1", "e:1"]) ends.push(await pullIn("ns", image));
    await ends[0]!();
    await ends[4]!();
    expect(calls).toEqual(["a:1", "b:1", "c:1"]);
    await ends[1]!();
    expect(calls.slice(3)).toEqual(["e:1"]);
    expect(events.join()).not.toContain("Failed");
  });

  it("denies an image that a cancelled pull has stored, but not a preloaded one", async () => {
    local.set("loaded:1", "id-loaded");
    for (const end of [await pullIn("other", "loaded:1"), await pullIn("other", "secret:1")]) await end();
    local.set("secret:1", "id-secret");
    clock.advance(10_000);
    await settle();
    expect(await ensure("loaded:1", 0, "Never")).toMatchObject({ state: "present" });
    expect(await ensure("secret:1", 0, "Never")).toMatchObject({ reason: "ErrImageNeverPull" });
  });

  it.each(["IfNotPresent", "Always", "Never"])("provides a pushed image without a registry (%s)", async (policy) => {
    pushed.set("pushed:latest", "sha256:1");
    expect(await ensure("pushed:latest", 0, policy)).toEqual({ state: "present", ref: "sha256:1" });
    expect(calls).toEqual([]);
  });

  it("copies a pulled image that the nodes hold for the namespace, and pulls it for any other", async () => {
    pushed.set(HELD, "sha256:1");
    expect(await ensure(PINNED)).toEqual({ state: "present", ref: "sha256:1" });
    expect(calls).toEqual([]);
    void puller.resolve("other", PINNED, "IfNotPresent", []);
    await settle();
    expect(calls).toEqual([PINNED]);
    expect(await puller.resolve("other", HELD, "IfNotPresent", [])).toHaveProperty("reason", "ErrImagePull");
  });

  it("runs the built-in busybox although the namespace has pushed its own under that name", async () => {
    pushed.set(OWN_BUSYBOX, "sha256:tenant");
    local.set(BUSYBOX_IMAGE, "sha256:built-in");
    expect(await ensure(BUSYBOX_IMAGE)).toEqual({ state: "present", ref: "sha256:built-in" });
  });

  it("pulls a held image that no node has", async () => {
    void ensure(PINNED);
    await settle();
    expect(calls).toEqual([PINNED]);
  });

  it("requests no registry for a pushed image that no node has, and keeps restarting its containers", async () => {
    const fact = await ensure("pushed:1");
    expect(fact).toMatchObject({ state: "failed", reason: "ErrImagePull" });
    expect((fact as { message: string }).message).toContain("tri image push");
    local.set("pushed:1", "sha256:1");
    const step = { type: "pullImage", image: "pushed:1", policy: "Always", failures: 0 } as const;
    const container = { imageRef: "sha256:1" } as ContainerFact;
    expect(await puller.ensure(pod, step, [container])).toEqual({ state: "present", ref: "sha256:1" });
    expect(calls).toEqual([]);
  });
});
