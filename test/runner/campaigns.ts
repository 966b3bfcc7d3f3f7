/** The test files that `full` leaves to a later tier. DESIGN.md has the rules. */
import { testFiles } from "./files.ts";

const paths = (suite: string, names: readonly string[]): string[] =>
  names.map((name) => `test/${suite}/${name}.test.ts`);

/** `release` runs one case of each fault of these files, and `rotation` runs all cases. */
export const MATRICES = paths("e2e", [
  "operations/three-machines",
  "storage/backup-faults",
  "storage/consistency",
  "storage/replacement",
  "storage/standbys",
]);

/** Slow files that guard data, access, the installation or the upgrade. */
export const BEFORE_RELEASE = {
  integration: paths("integration", ["repositories-versioned"]),
  e2e: paths("e2e", [
    "clients/tri-commands",
    "compose/hardening",
    "compose/images",
    "compose/ports",
    "compose/users",
    "failures/fencing",
    "failures/kill-matrix",
    "failures/wrong-clock",
    "observability/health",
    "observability/why",
    "operations/certificates",
    "operations/join",
    "operations/lost-data",
    "operations/lost-majority",
    "operations/patroni",
    "operations/project-restore",
    "operations/restore",
    "operations/rotation",
    "operations/small",
    "operations/stolen-server",
    "operations/upgrade",
    "pods/images",
    "security/budget",
    "security/overload",
    "security/shares",
    "storage/clones",
    "storage/csi",
    "storage/driver-backups",
    "storage/max-loss",
    "storage/peer-backups",
    "web/host",
  ]),
  machines: paths("machines", ["lost-machines", "npm", "packages", "recovery", "three-machines"]),
};

/** Slow files whose subject also has a test in an earlier tier, or is neither data nor access. */
export const IN_ROTATION = {
  integration: paths("integration", ["kubectl-decodes", "testcontainers"]),
  e2e: paths("e2e", [
    "clients/grpc-guide",
    "clients/kubectl-verbs",
    "examples/blog",
    "examples/operator",
    "examples/orders",
    "examples/shop",
    "failures/full-store",
    "failures/silence",
    "network/rollouts-under-load",
    "observability/faults",
    "observability/notifications",
    "observability/prometheus",
    "operations/bucket",
    "operations/failover",
    "operations/guides",
    "operations/machine",
    "operations/private-mounts",
    "operations/readme-tour",
    "operations/scale",
    "operations/server-address",
    "operations/subnets",
    "operations/system-runtime",
    "operations/tutorial",
    "pods/node-duties",
    "web/data",
    "web/releases",
    "web/settings",
    "workloads/autoscaling",
    "workloads/members",
    "workloads/simulate",
  ]),
  machines: testFiles("machines").filter((file) => !BEFORE_RELEASE.machines.includes(file)),
};

export const AFTER_FULL = [MATRICES, ...Object.values(BEFORE_RELEASE), ...Object.values(IN_ROTATION)].flat();
