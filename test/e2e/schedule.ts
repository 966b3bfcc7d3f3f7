/** How the files of `e2e` share one cluster. test/runner/DESIGN.md has the rules. */

/** Name of the e2e test cluster. It differs from the default so that tests leave the developer's cluster alone. */
export const CLUSTER = process.env["TRIREME_E2E_CLUSTER"] ?? "e2e";

/** The runner creates this file when a test file has failed. The next test file then replaces the cluster. */
export const SUSPECT = `/tmp/trireme-${CLUSTER}-suspect`;

/** Removes the cluster, so it runs last. */
export const PURGE = "test/e2e/local-cluster/purge.test.ts";

/** These files change nothing outside their own namespaces and ports, and run at the same time. */
export const SIDE_BY_SIDE = [
  "clients/client-libraries",
  "clients/grpc",
  "clients/kubectl",
  "compose/convert",
  "compose/keeps-data",
  "compose/like-docker",
  "compose/loop",
  "compose/proxies",
  "compose/transfer",
  "compose/undo",
  "compose/volumes",
  "network/conformance",
  "network/network-policy",
  "observability/records",
  "observability/scrape",
  "observability/trace",
  "observability/traffic",
  "pods/conformance",
  "pods/into-the-pod",
  "security/privileges",
  "security/tls",
  "storage/conformance",
  "workloads/cronjobs",
  "workloads/kinds",
].map((name) => `test/e2e/${name}.test.ts`);
