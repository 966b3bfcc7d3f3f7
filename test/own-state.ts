import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** Returns variables that hide the user's clusters, kubeconfig and home folder from tests, until this process exits. */
export function ownState(): Record<string, string> {
  const dir = mkdtempSync(join(tmpdir(), "trireme-home-"));
  process.once("exit", () => rmSync(dir, { recursive: true, force: true }));
  delete process.env.KUBECONFIG;
  delete process.env.TRIREME_CLUSTER;
  return { HOME: dir, XDG_STATE_HOME: dir, TRIREME_STATE_DIR: mkdirSync(join(dir, "trireme"), { recursive: true })! };
}
