import { type PersistentVolumeClaim, type ProjectBackup, type ProjectRevision, formatTime } from "@trireme/api";
import { READ_ONLY_CLAIM, VOLUME_ANNOTATIONS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { backupOfRevision, holdersOf, planRestore, selectSet } from "./restore-plan.ts";

const HOUR = 3600_000;

function claim(name: string, ...hours: number[]): PersistentVolumeClaim {
  const snapshots = hours.map((hour) => ({ id: `${name}${hour}`, at: hour * HOUR }));
  return { metadata: { name }, spec: {}, status: { phase: "Bound", data: { snapshots } } };
}

function backup(hour: number, revision = 1, phase = "Succeeded"): ProjectBackup {
  const volumes = ["db", "up"].map((name) => ({ name, snapshot: `${name}${hour}` }));
  return {
    metadata: { name: `b${hour}` },
    spec: {},
    status: { phase, revision, volumes, time: formatTime(hour * HOUR) },
  };
}

const CLAIMS = [claim("db", 4, 3), claim("up", 3), claim("excluded", 0)];

it.each([
  ["the newest backup, although a volume has a newer snapshot or only older ones", {}, ["db3", "up3"]],
  ["the set of a snapshot", { backup: "up3" }, ["db3", "up3"]],
  ["the newest snapshot of a named volume", { volumes: ["db"] }, ["db4"]],
  ["nothing for a failed backup", { backup: "b5" }, []],
])("selects %s", (_, wanted, ids) => {
  const { volumes } = selectSet(CLAIMS, [backup(1), backup(3), backup(5, 1, "Failed")], wanted);
  expect(volumes.map(({ snapshot }) => snapshot?.id)).toEqual(ids);
});

it("restores a backup without its folder that has become read-only since", () => {
  const annotations = { [VOLUME_ANNOTATIONS.folder]: "/srv/up", [READ_ONLY_CLAIM]: "true" };
  const claims = [claim("db", 3), { ...claim("up", 3), metadata: { name: "up", annotations } }];
  const { omitted, spec, warnings } = planRestore(claims, [backup(3)], {}, 8 * HOUR);
  expect({ omitted, spec }).toEqual({ omitted: [], spec: { backup: "b3", volumes: ["db"] } });
  expect(warnings).toEqual(["warning: volume up is in the backup, but is not restored"]);
});

it("names the nodes that hold a backup", () => {
  const snapshots = [
    { id: "db2", at: 2 * HOUR, holder: "node2" },
    { id: "db1", at: HOUR, holder: "node1" },
  ];
  const claims = [{ ...claim("db"), status: { data: { snapshots } } }, claim("up", 1)];
  expect(holdersOf(backup(1), claims)).toEqual(["node1"]);
});

it("finds the backup of claims that were created again", () => {
  const { volumes } = selectSet([claim("db"), claim("up")], [backup(1)], {});
  expect(volumes.map(({ snapshot }) => snapshot?.id)).toEqual(["db1", "up1"]);
});

it("says what is lost, and permits a mix of instants only with a warning", () => {
  const claims = CLAIMS.slice(0, 2);
  expect(planRestore(claims, [backup(3)], {}, 8 * HOUR)).toEqual({
    folders: [],
    omitted: [],
    spec: { backup: "b3", volumes: ["db", "up"] },
    consequence: expect.stringMatching(
      /db, up with backup b3, which is 5h old. Everything written since 1970-01-01T03.* short of disk space, the undo ends/,
    ),
    warnings: [],
  });
  const { spec, warnings } = planRestore(claims, [], { volumes: ["db"] }, 8 * HOUR);
  expect([spec.mixInstants, warnings]).toEqual([true, [expect.stringContaining("the data of up stays")]]);
});

it("returns a revision to the last backup from before the next one could migrate the data", () => {
  const history = [1, 2].map((revision) => ({ revision, time: formatTime(revision * HOUR) })) as ProjectRevision[];
  const backups = [backup(0), backup(1), backup(3), backup(4)];
  expect(backupOfRevision(history, backups, 1)).toBe("b1");
  expect(backupOfRevision(history.with(1, { ...history[1]!, backup: "b3" }), backups, 1)).toBe("b3");
  expect(backupOfRevision(history, backups.toSpliced(1, 1), 1)).toBeUndefined();
});

it("returns a revision to the backup before its successor, even if that lacks a volume", () => {
  const history = [
    { revision: 1, time: formatTime(HOUR) },
    { revision: 2, time: formatTime(2 * HOUR), backup: "b3" },
  ];
  const volumes = [{ name: "db" }, { name: "up", snapshot: "up3" }];
  const backups = [backup(1), { ...backup(3), status: { ...backup(3).status, phase: "Failed", volumes } }];
  const id = backupOfRevision(history as ProjectRevision[], backups, 1)!;
  expect(planRestore([claim("db", 1), claim("up", 3, 1)], backups, { backup: id }, 8 * HOUR)).toMatchObject({
    spec: { backup: "up3", volumes: ["up"] },
    warnings: [expect.stringContaining("the data of db stays")],
    omitted: [],
  });
});

it("names the volumes of the backup that no longer exist", () => {
  const warningsOf = (wanted: object) => planRestore([claim("up", 3)], [backup(3)], wanted, 8 * HOUR).warnings;
  expect(warningsOf({})).toEqual([expect.stringContaining("volume db is in the backup, but is not restored")]);
  expect(warningsOf({ backup: "b3", volumes: ["up"] })).toEqual([]);
  for (const id of ["b3", "up3"])
    expect(planRestore([claim("up", 3)], [backup(3)], { backup: id }, 8 * HOUR).omitted).toEqual(["db"]);
});
