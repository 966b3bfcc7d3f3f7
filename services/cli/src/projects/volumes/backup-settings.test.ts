import { expect, it } from "vitest";
import { PASSWORD, chooseCredentials, describeSettings, readCredentials, writeCredentials } from "./backup-settings.ts";

const KEYS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" };
const asMap = (values: object) => new Map(Object.entries(values).map(([key, value]) => [key, Buffer.from(value)]));

it.each([
  ["keeps the stored password", "/backups", { [PASSWORD]: "old" }, KEYS, { [PASSWORD]: "old" }],
  ["prefers a given password", "/backups", { [PASSWORD]: "old" }, { [PASSWORD]: "new" }, { [PASSWORD]: "new" }],
  ["adds the keys of a bucket", "s3:host", { [PASSWORD]: "old" }, KEYS, { [PASSWORD]: "old", ...KEYS }],
  ["keeps the stored keys", "s3:host", KEYS, { [PASSWORD]: "new" }, { [PASSWORD]: "new", ...KEYS }],
])("%s", (_, repository, stored, env, expected) => {
  const chosen = chooseCredentials(repository, asMap(stored), env);
  expect(chosen).toEqual({ credentials: asMap(expected), isGenerated: false });
});

it("generates a password only if there is none", () => {
  const { credentials, isGenerated } = chooseCredentials("/backups", new Map(), {});
  expect([String(credentials.get(PASSWORD)), isGenerated]).toEqual([expect.stringMatching(/^[\da-f]{40}$/), true]);
});

it("refuses a bucket with half of a key", () => {
  expect(() => chooseCredentials("s3:host", new Map(), { AWS_ACCESS_KEY_ID: "id" })).toThrow("needs a key");
});

it("reads the credentials that it has written", async () => {
  let secret: object | undefined;
  const secrets = { get: async () => secret, patch: async (_: string, { body }: { body: object }) => (secret = body) };
  const client = { resource: () => secrets } as never;
  expect(await readCredentials(client)).toEqual(new Map());
  await writeCredentials(client, asMap(KEYS));
  expect(await readCredentials(client)).toEqual(asMap(KEYS));
});

it.each([
  [{ repository: "" }, "Backups are disabled"],
  [{}, "Backups go to /backups, and are kept for 7 days.\nCluster state: no recorded backup.\n"],
  [{ hasPeers: true, keepDays: -1 }, "Backups go to another node and to /backups, and are kept forever."],
  [{ hasPeers: true, repository: "" }, "another node, and are kept for 7 days.\nNothing survives"],
  [{ clusterSavedAt: "1970-01-01T00:00:00Z" }, "Cluster state: saved 60s ago."],
  [{}, /saved on the schedule "@daily" \(UTC\).\n$/],
  [{ schedule: "none" }, "saved only on request"],
  [{ pruneProblem: "n1" }, "warning: failed to delete expired backups on n1"],
])("describes the settings %j", (change, text) => {
  const settings = { repository: "/backups", schedule: "@daily", keepDays: 7, clusterSavedAt: undefined, ...change };
  expect(describeSettings(settings, 60_000)).toMatch(text);
});
