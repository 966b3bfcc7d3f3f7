/** What earlier test files have left in the shared cluster. */
import { getJson } from "./cluster.ts";
import { expectThat, within } from "./process.ts";

/**
 * Waits until no namespace that is being deleted has a claim, and throws after two minutes. A test file does not wait
 * for the deletion of its namespace, and `tri backup enable` fails if it meets a claim in such a namespace. That is a
 * known defect, which docs/reference/known-defects.md describes.
 */
export function untilLeftoverClaimsAreGone(): Promise<void> {
  return within(120_000, "the claims of deleted namespaces are gone", async () => {
    for (const { metadata } of (await getJson("pvc", "-A")).items) {
      const { status } = await getJson("namespace", metadata.namespace);
      expectThat(status.phase !== "Terminating", `${metadata.namespace} still has the claim ${metadata.name}`);
    }
  });
}
