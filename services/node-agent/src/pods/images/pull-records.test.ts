import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ManualClock } from "@trireme/base";
import { StateFile } from "@trireme/system";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { PullRecords } from "./pull-records.ts";

const secret = (name: string, hash: string) => ({ namespace: "ns", name, uid: `uid-${name}`, hash });
const IMAGE = "r.example/app:1";

describe("PullRecords", () => {
  let dir: string;
  const clock = new ManualClock(0);
  /** Reloads the records from disk, simulating an agent restart. */
  const open = (): PullRecords => new PullRecords(new StateFile(join(dir, "pulls.json")), clock, silentLogger);
  beforeEach(() => {
    dir = mkdtempSync("/tmp/pull-records-");
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  it("permits images that the agent did not pull", () => {
    expect(open().isAccessible("id", IMAGE, [])).toBe(true);
  });

  it("requires the Secret, or one with the same credentials", async () => {
    const records = open();
    await records.begin(IMAGE);
    await records.succeeded(IMAGE, "id", secret("a", "1"));
    for (const each of [records, open()]) {
      expect(each.isAccessible("id", IMAGE, [])).toBe(false);
      expect(each.isAccessible("id", IMAGE, [secret("b", "2")])).toBe(false);
      expect(each.isAccessible("id", IMAGE, [secret("b", "1")])).toBe(true);
      expect(each.isAccessible("id", "r.example/app:2", [secret("a", "2")])).toBe(true);
      expect(each.isAccessible("id", "r.example/other:1", [secret("a", "1")])).toBe(false);
    }
  });

  it("permits the name under which a private image was also loaded by hand", async () => {
    const records = open();
    const names = [IMAGE, "local.test/app:1"];
    await records.begin(IMAGE);
    expect(records.wasLoaded("id", IMAGE, names)).toBe(false);
    await records.succeeded(IMAGE, "id", secret("a", "1"));
    expect(names.map((name) => records.wasLoaded("id", name, names))).toEqual([false, true]);
    // The runtime also finds images by id prefix.
    expect(records.wasLoaded("0123456789ab", "0123456789ab", names)).toBe(false);
  });

  it("permits every pod after an anonymous pull", async () => {
    const records = open();
    await records.succeeded(IMAGE, "id", undefined);
    await records.succeeded(IMAGE, "id", secret("a", "1"));
    expect(open().isAccessible("id", IMAGE, [])).toBe(true);
  });

  it("denies an image whose pull was interrupted until another pull succeeds", async () => {
    await open().begin(IMAGE);
    const records = open();
    expect(records.isAccessible("id", IMAGE, [])).toBe(false);
    await records.begin(IMAGE);
    await records.failed(IMAGE);
    expect(records.isAccessible("id", IMAGE, [])).toBe(false);
    await records.begin(IMAGE);
    await records.succeeded(IMAGE, "id", secret("a", "1"));
    expect(records.isAccessible("id", IMAGE, [secret("a", "1")])).toBe(true);
  });

  it("drops records of removed images, but not of images that were pulled after the list", async () => {
    const records = open();
    for (const id of ["kept", "removed"]) await records.succeeded(IMAGE, id, undefined);
    clock.advance(10);
    await records.succeeded(IMAGE, "new", undefined);
    await records.prune(new Set(["kept"]), clock.now());
    expect(["kept", "removed", "new"].map((id) => open().get(id) !== undefined)).toEqual([true, false, true]);
  });
});
