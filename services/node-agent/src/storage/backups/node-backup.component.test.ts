import { mkdirSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BACKUP_FOLDER, clusterSettings } from "@trireme/contracts";
import { expect, it, onTestFinished } from "vitest";
import { openVolume } from "./node-backup.ts";

/** Opens a folder of a machine whose repository is in `site/backups`, and whose volumes are in `var/node`. */
async function open(folder: string): Promise<string> {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "trireme-open-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const dir of ["site/backups", "site/back", "var/node"]) mkdirSync(join(root, dir), { recursive: true });
  const metadata = { name: "pv", annotations: { [BACKUP_FOLDER]: "true" } };
  const options = {
    informer: { list: () => [] },
    localPathRoot: join(root, "var/node/volumes"),
    node: "n1",
    settings: () => clusterSettings({ "backup.repository": join(root, "site/backups") }),
  };
  const opened = await openVolume(options as never, { metadata, spec: { hostPath: { path: join(root, folder) } } });
  await opened.handle.close();
  return opened.path.slice(root.length + 1);
}

it("opens a folder beside the repository", async () => {
  expect(await open("site/back")).toBe("site/back");
});

it.each([
  ["site", "contains the backup repository"],
  ["var", "contains the node's data"],
  ["absent", "does not exist"],
])("does not save the folder %s, which %s", async (folder, message) => {
  await expect(open(folder)).rejects.toThrow(message);
});
