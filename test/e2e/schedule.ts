/** How the files of `e2e` share one cluster. test/runner/DESIGN.md has the rules. */

/** Name of the e2e test cluster. It differs from the default so that tests leave the developer's cluster alone. */
export const CLUSTER = process.env["TRIREME_E2E_CLUSTER"] ?? "e2e";

/** The runner creates this file when a test file has failed. The next test file then replaces the cluster. */
export const SUSPECT = `/tmp/trireme-${CLUSTER}-suspect`;

/** Set by `--exhaustive`, as in the tier `rotation`. Otherwise a campaign runs one case of each fault. */
export const IS_EXHAUSTIVE = process.env["TRIREME_EXHAUSTIVE"] === "1";

/** Removes the cluster, so it runs last. */
export const PURGE = "test/e2e/local-cluster/purge.test.ts";

/** These files inject no fault and change nothing that another of them depends on, so they run at the same time. */
export const SIDE_BY_SIDE = [
  "clients/bad-input",
  "clients/client-libraries",
  "clients/grpc",
  "clients/kubectl",
  "compose/convert",
  "compose/keeps-data",
  "compose/like-docker",
  "compose/loop",
  "compose/proxies",
  "compose/routes",
  "compose/transfer",
  "compose/unchanged",
  "compose/undo",
  "compose/volumes",
  "compose/words",
  "control-plane/elections",
  "network/conformance",
  "network/network-policy",
  "observability/records",
  "observability/scrape",
  "observability/trace",
  "observability/traffic",
  "observability/undo",
  "pods/conformance",
  "pods/into-the-pod",
  "security/audit-login",
  "security/borders",
  "security/identities",
  "security/privileges",
  "security/rbac",
  "security/tls",
  "storage/compose-classes",
  "storage/conformance",
  "web/endpoints",
  "workloads/cronjobs",
  "workloads/kinds",
  "workloads/scheduling",
].map((name) => `test/e2e/${name}.test.ts`);
