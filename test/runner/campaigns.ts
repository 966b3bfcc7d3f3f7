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

/** The tests of what Trireme is for. They block a release, whatever the budget. */
export const MISSION = paths("e2e", [
  "examples/blog",
  "failures/machine-down",
  "network/rollouts-under-load",
  "observability/prometheus",
  "operations/tutorial",
  "workloads/autoscaling",
]);

/** Slow files that guard data, access, the installation or the upgrade, as far as the budget allows. */
export const BEFORE_RELEASE = {
  e2e: paths("e2e", [
    "compose/hardening",
    "compose/images",
    "compose/pairs",
    "compose/ports",
    "compose/users",
    "examples/uploads",
    "failures/fencing",
    "failures/kill-matrix",
    "network/certificates",
    "operations/join",
    "operations/lost-data",
    "operations/lost-majority",
    "operations/project-restore",
    "operations/restore",
    "operations/stolen-server",
    "operations/upgrade",
    "operations/upgrade-data",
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
  machines: paths("machines", ["live-site", "recovery", "three-machines"]),
};

/**
 * Slow files whose subject also has a test in an earlier tier, or is neither data nor access. A file that
 * needs a rare feature of the kernel belongs here too, since a skipped test keeps a tier from being green.
 */
export const IN_ROTATION = {
  integration: paths("integration", [
    "kubectl-decodes",
    "quotas",
    "repositories-versioned",
    "testcontainers",
    "testcontainers-data",
  ]),
  e2e: paths("e2e", [
    "clients/grpc-guide",
    "clients/kubectl-verbs",
    "clients/tri-commands",
    "compose/workflow",
    "examples/blog-maintenance",
    "examples/migrators",
    "examples/operator",
    "examples/orders",
    "examples/shop",
    "failures/broken-link",
    "failures/full-store",
    "failures/hand-over",
    "failures/images",
    "failures/silence",
    "failures/spread",
    "failures/wrong-clock",
    "observability/faults",
    "observability/health",
    "observability/notifications",
    "observability/why",
    "operations/bucket",
    "operations/certificates",
    "operations/failover",
    "operations/guides",
    "operations/hour-in-the-source",
    "operations/machine",
    "operations/patroni",
    "operations/private-mounts",
    "operations/readme-tour",
    "operations/rotation",
    "operations/scale",
    "operations/server-address",
    "operations/small",
    "operations/subnets",
    "operations/system-runtime",
    "operations/verify",
    "pods/images",
    "pods/node-duties",
    "web/data",
    "web/releases",
    "web/settings",
    "workloads/members",
    "workloads/simulate",
  ]),
  machines: testFiles("machines").filter((file) => !BEFORE_RELEASE.machines.includes(file)),
};

export const AFTER_FULL = [MATRICES, MISSION, ...Object.values(BEFORE_RELEASE), ...Object.values(IN_ROTATION)].flat();
