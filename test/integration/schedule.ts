/**
 * These files run one at a time, since they elect leaders, measure rates or start a whole cluster. The other files of
 * `integration` stay in their own namespaces and ports, and run side by side.
 */
export const ALONE = [
  "kubectl-decodes",
  "loopback",
  "network-shares",
  "repositories-versioned",
  "store-etcdctl",
  "store-raft",
  "testcontainers",
  "testcontainers-data",
].map((name) => `test/integration/${name}.test.ts`);
