import type { Bug, Change } from "../bugs.ts";

const ROOM = "node-agent/src/model/room.ts";
const TABLE = "health/src/safeguards/table.ts";

const keepGarbage: Change = {
  file: "node-agent/src/pods/images/collectable-images.ts",
  from: 'isGarbage ? "Garbage"',
  to: 'false ? "Garbage"',
};
const noDeadline: Change = {
  file: "health/src/safeguards/backups.ts",
  from: "at: dueAt + GRACE_MS",
  to: "at: Infinity",
};

/** Every bug that the year must be able to find. Version 0.5.0 had the first five. */
export const BUGS: readonly Bug<string>[] = [
  {
    name: "delete no image for a restore",
    changes: [
      {
        file: ROOM,
        from: "items.filter(({ kind }) => rankOf(kind) <= rankOf(last))",
        to: 'items.filter(({ kind }) => need.purpose === "restore" ? kind === "StagingCopy" : rankOf(kind) <= rankOf(last))',
      },
    ],
  },
  { name: "keep replaced images until the disk is almost full", changes: [keepGarbage] },
  {
    name: "stop verifying on a server of 2 GB, without an alert",
    changes: [
      { file: "workloads/clone/schedule.ts", from: "MAX_SHARE * capacity", to: "0.75 * allocatable" },
      noDeadline,
    ],
  },
  {
    name: "let the administrator's certificate expire without an alert",
    changes: [{ file: TABLE, from: "ClientCertificate: clientCertificateRows,", to: "" }],
  },
  {
    name: "let the token of CI expire without an alert",
    changes: [{ file: TABLE, from: "Token: tokenRows,", to: "" }],
  },
  { name: "raise no alert for a verification that is overdue", changes: [noDeadline] },
  {
    name: "delete the image that awaits its deploy",
    changes: [
      { file: keepGarbage.file, from: "[...requested, ...held]", to: "requested" },
      { file: keepGarbage.file, from: "!spare.includes(one));\n    const [name]", to: "false);\n    const [name]" },
    ],
  },
  {
    name: "prune no backup of a release",
    changes: [
      { file: "apiserver/src/backups/retention.ts", from: "{ at, tags } of current", to: "{ at, tags } of snapshots" },
    ],
  },
];
