import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { HOSTNAME_LABEL, type PersistentVolume } from "@trireme/api";
import { ManualClock, TriremeError } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { Replacer, type ReplacerOptions } from "./replacer.ts";

/** Starts the move of one volume for each of the namespaces. */
function move(namespaces: string[], save: (volume: PersistentVolume) => Promise<unknown>, clock = new ManualClock()) {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volumes = namespaces.map((namespace, i): PersistentVolume => {
    const name = `pv${i}`;
    mkdirSync(`${root}/${name}`);
    const request = { id: "r", source: "move", phase: "Sending", from: "n1", node: "n2" } as const;
    return {
      metadata: { name, labels: { [HOSTNAME_LABEL]: "n1" } },
      status: { data: { operation: { ...request, volumes: [name], since: 0, revision: 0 } } },
      spec: { local: { path: `${root}/${name}` }, claimRef: { namespace, name } },
    };
  });
  const replacer = new Replacer({
    node: "n1",
    localPathRoot: root,
    informer: {
      list: () => volumes,
      get: (_: string, name: string) => volumes.find(({ metadata }) => metadata.name === name),
      onChange: (listener: (change: object) => void) => volumes.forEach((object) => listener({ object })),
    },
    store: { save },
    isSaving: () => false,
    clock,
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  onTestFinished(() => replacer.stop());
}

it("sends the volume of another namespace while the transfers of one hang", async () => {
  const sending: unknown[] = [];
  move(["flood", "flood", "flood", "other"], ({ spec }) => new Promise(() => sending.push(spec.claimRef?.namespace)));
  await expect.poll(() => sending.map(String).toSorted()).toEqual(["flood", "flood", "other"]);
});

it("retries a long transfer after an outage, although its first attempt was forbidden", async () => {
  const clock = new ManualClock();
  let attempts = 0;
  const save = async (): Promise<unknown> => {
    if (++attempts === 1) throw new TriremeError("Forbidden", "not authorized yet");
    if (attempts > 2) return new Promise(() => undefined);
    clock.advance(600_000);
    throw new TriremeError("ServiceUnavailable", "no server responds", { reason: "ServerUnreachable" });
  };
  move(["shop"], save, clock);
  await expect.poll(() => attempts).toBe(3);
});
