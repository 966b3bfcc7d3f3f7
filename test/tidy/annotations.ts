import type { RepoFile, Violation } from "./repo.ts";

export const TABLE_PATH = "libs/api/src/annotations.ts";

/** The names under our domains that are neither annotations nor labels of API objects. */
const OTHER_NAMES = [
  /^(?:external\.)?trireme\.dev\/(?:v1(?:\/images)?|projects|projectbackups|healthreports)$/, // API groups and resources
  /^trireme\.dev\/(?:PortsClosed|ingress|local-path|revision\.v1|serves)$|^trireme\.io\/Announced$/, // values of fields
  /^trireme\.dev\/(?:changed|primary|server|servers|sessions)$/, // in audit events, kubeconfigs and tokens
  /^trireme\.io\/(?:certificate-authority|client-certificate|host-id)$/, // extras of users
  /^trireme\.io\/(?:crash-step|diff-id|image|project|pushed|synced|root-id|volume-images)$/, // in containerd
];

/** A name, or a prefix with its own subdomain, or a name that a template computes. */
const NAME = /(?:[\w-]+\.)?trireme\.(?:dev|io)\/(?:[\w./-]*\w|\$\{)|[\w-]+\.trireme\.(?:dev|io)\//g;

/** Reports annotations and labels that a source file spells out, whether or not the table has them. */
export function checkAnnotations({ path, text }: RepoFile): Violation[] {
  if (!/^(?:libs|services)\/[^/]+\/src\/.*(?<!\.test)\.tsx?$/.test(path) || path === TABLE_PATH) return [];
  // Without backslashes, regular expressions match as well.
  const code = text.replaceAll(/^\s*(?:\/\*|\*|\/\/).*|\\/gm, "");
  return (code.match(NAME) ?? [])
    .filter((name) => !OTHER_NAMES.some((other) => other.test(name)))
    .map((name) => ({ path, rule: "annotations", message: `declare ${name} in ${TABLE_PATH}, and use its constant` }));
}
