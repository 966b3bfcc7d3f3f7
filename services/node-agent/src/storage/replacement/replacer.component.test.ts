import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { HOSTNAME_LABEL, type PersistentVolume, VOLUME_REPLACEMENT } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { Replacer, type ReplacerOptions } from "./replacer.ts";

it("sends the volume of another namespace while the transfers of one hang", async () => {
  const root = mkdtempSync(`${tmpdir()}/trireme-replacer-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const volumes = ["flood", "flood", "flood", "other"].map((namespace, i): PersistentVolume => {
    const name = `pv${i}`;
    mkdirSync(`${root}/${name}`);
    const move = { id: "r", source: "move", phase: "Sending", from: "n1", node: "n2", volumes: [name] };
    const annotations = { [VOLUME_REPLACEMENT]: JSON.stringify(move) };
    return {
      metadata: { name, labels: { [HOSTNAME_LABEL]: "n1" }, annotations },
      spec: { local: { path: `${root}/${name}` }, claimRef: { namespace, name } },
    };
  });
  const sending: unknown[] = [];
  const replacer = new Replacer({
    node: "n1",
    localPathRoot: root,
    informer: {
      list: () => volumes,
      get: (_: string, name: string) => volumes.find(({ metadata }) => metadata.name === name),
      onChange: (listener: (change: object) => void) => volumes.forEach((object) => listener({ object })),
    },
    store: { save: ({ spec }: PersistentVolume) => new Promise(() => sending.push(spec.claimRef?.namespace)) },
    isSaving: () => false,
    clock: new ManualClock(),
    log: silentLogger,
  } as unknown as ReplacerOptions);
  replacer.start();
  await expect.poll(() => sending.map(String).toSorted()).toEqual(["flood", "flood", "other"]);
  replacer.stop();
});
