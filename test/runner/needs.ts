import { userInfo } from "node:os";
import { CEPH_PROGRAMS, CLUSTER_PROGRAMS, type ProgramName, containerObstacle, missingPrograms } from "@trireme/cli";

/** A program, an account for the user ID, the user root, or the privileges to create namespaces, cgroups and mounts. */
export type Need = ProgramName | "account" | "root" | "containers";

const CLUSTER: readonly Need[] = ["containers", ...CLUSTER_PROGRAMS];
/** A cluster with the programs of the helpers in test/e2e. kubectl is downloaded as a zip file. */
const E2E: readonly Need[] = [...CLUSTER, "curl", "etcdctl", "openssl", "ps", "ss", "strace", "unzip"];
/** The images of PostgreSQL are built on a Debian root. */
const POSTGRES: readonly Need[] = [...E2E, "debootstrap"];
const STORES: readonly Need[] = ["containers", "etcdctl", "ip", "nft", "strace"];
const BROWSER: readonly Need[] = ["chromium", "/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf"];
const LAB: readonly Need[] = [...E2E, "debootstrap", "git", "pebble", "rclone", "restic", "rsync", "ssh"];
/** OpenSSH refuses to run without an account, as under `docker run --user`. */
const SSH: readonly Need[] = ["account", "ssh"];
const SYSTEM_RUNTIME: readonly Need[] = ["/usr/bin/containerd", "/usr/lib/cni/bridge", "/usr/sbin/nats-server"];
const VERSIONED_BUCKET: readonly Need[] = ["aws", "ceph-mon", "ceph-osd", "curl", "radosgw", "rclone", "restic"];
const AIOSMTPD = "/usr/lib/python3/dist-packages/aiosmtpd";
const PYOPENSSL = "/usr/lib/python3/dist-packages/OpenSSL";

/**
 * The needs of tests, other than Node and Debian's essential programs. A key is the start of a path, or the name of a
 * suite that is one script. Only the longest matching key applies.
 */
export const NEEDS: Readonly<Record<string, readonly Need[]>> = {
  "deploy/images/images.component.test.ts": ["busybox"],
  "deploy/patroni/kit.component.test.ts": ["containers", "mount"],
  "deploy/release/install.component.test.ts": [...SSH, "curl"],
  "deploy/release/workflow.component.test.ts": [...SSH, "shellcheck"],
  "deploy/runtime/renew.component.test.ts": ["gpgv"],
  "services/cli/src/admin/cluster/release.component.test.ts": [...SSH, "curl"],
  "services/cli/src/admin/cluster/reachability.component.test.ts": ["containers", "ip", "iptables"],
  "libs/bus/src/bus.component.test.ts": ["nats-server"],
  "libs/bus/src/permissions.component.test.ts": ["nats-server"],
  "libs/machine/src/identities/bus-identities.component.test.ts": ["nats-server"],
  "libs/cri/src/descriptor.component.test.ts": ["containerd"],
  "libs/machine/src/confinement.component.test.ts": ["containers", "mount"],
  "libs/machine/src/firewall/perimeter.component.test.ts": ["containers", "ip", "nft"],
  "libs/machine/src/mounts/": ["containers", "mount"],
  "libs/machine/src/processes/jemalloc.component.test.ts": ["libjemalloc.so.2"],
  "libs/pki/src/request.component.test.ts": ["openssl"],
  "services/apiserver/src/auth/client-certificate.component.test.ts": ["/usr/bin/python3", PYOPENSSL],
  "services/node-agent/src/cluster/peer-identity.component.test.ts": ["/usr/bin/python3", PYOPENSSL],
  "services/cli/src/lab/local/faults/disk.component.test.ts": ["containers", "mkfs.ext4", "mount"],
  "services/cli/src/lab/local/host-faults.component.test.ts": ["containers", "mkfs.ext4", "mount"],
  "services/cli/src/admin/backup/backup.component.test.ts": ["age"],
  "services/controllers/src/network/acme/client.component.test.ts": ["pebble"],
  "libs/machine/src/restic.component.test.ts": ["restic"],
  "libs/machine/src/unchanged-files.component.test.ts": ["restic"],
  "services/node-agent/src/disk.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/storage/replacement/phases.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/storage/replacement/settle.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/storage/replacement/driver-volumes.component.test.ts": ["containers", "mount", "rsync"],
  "services/node-agent/src/runtime/pod-cgroups.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/runtime/pod-pauses.component.test.ts": ["containers"],
  "services/node-agent/src/runtime/usage/sampler.component.test.ts": ["containers"],
  "services/node-agent/src/storage/backups/copier.component.test.ts": [
    "containers",
    "/usr/bin/python3",
    "mount",
    "rsync",
  ],
  "services/node-agent/src/storage/backups/fresh-copies.component.test.ts": ["containers", "mount", "rsync"],
  "services/node-agent/src/storage/backups/instant.component.test.ts": ["containers", "mount", "rsync"],
  "services/node-agent/src/storage/backups/volume-backups.component.test.ts": [
    "containers",
    "mount",
    "rclone",
    "restic",
    "rsync",
  ],
  "services/node-agent/src/storage/volumes/files.component.test.ts": ["root"],
  "services/node-agent/src/storage/csi/csi-plugin.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/storage/mounted/nfs-plugin.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/storage/repositories/held-repositories.component.test.ts": ["rclone"],
  "services/node-agent/src/storage/volumes/volumes.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/traffic/drain/open-requests.component.test.ts": ["containers", "ss"],
  "services/node-agent/src/traffic/ingress/haproxy.component.test.ts": ["haproxy", "root"],
  "services/node-agent/src/traffic/ingress/inner-proxy.component.test.ts": ["haproxy", "root"],
  "services/node-agent/src/traffic/ingress/traffic-reader.component.test.ts": ["haproxy", "root"],
  "services/node-agent/src/traffic/ingress/waiting.component.test.ts": ["haproxy", "root"],
  "libs/telemetry/src/profiling.component.test.ts": ["root"],
  "services/supervisor/src/view.component.test.ts": ["containers", "mount"],
  "services/node-agent/src/traffic/packet-filter.component.test.ts": ["containers", "ip", "iptables", "nft"],
  "services/node-agent/src/traffic/proxy/detour.component.test.ts": ["containers", "ip", "nft"],
  "services/node-agent/src/traffic/proxy/waiting.component.test.ts": ["containers", "ip", "nft"],
  "services/node-agent/src/traffic/pull-filter.component.test.ts": ["containers", "ip", "mount", "nft"],
  "services/node-agent/src/traffic/relay/port-relay.component.test.ts": ["haproxy", "ip", "root"],
  "test/differential/hosts.component.test.ts": ["haproxy", "root"],
  "test/guards/machine.component.test.ts": ["containers", "mount"],
  "test/tidy/shell.test.ts": ["shellcheck"],
  "services/cli/src/commands/options/confirm.component.test.ts": ["git"],
  "services/cli/src/projects/move/two-passes.component.test.ts": ["/usr/bin/python3", "busybox", "root"],
  "services/cli/src/projects/project/commit.component.test.ts": ["git"],
  "test/tidy/tidy.test.ts": ["git"],

  "test/integration/": CLUSTER,
  "test/integration/add-ons.test.ts": ["unzip"],
  "test/integration/apply.test.ts": [],
  "test/integration/bus.test.ts": ["nats-server"],
  "test/integration/control-plane.test.ts": [],
  "test/integration/docker-builds.test.ts": [...E2E, "dockerd", "gpgv"],
  "test/integration/image-": [...CLUSTER, "docker-registry"],
  "test/integration/kubectl-": ["unzip"],
  // With privileges, it also runs with and without nats-server.
  "test/integration/loopback.test.ts": process.getuid?.() === 0 ? ["mount", "nats-server"] : [],
  "test/integration/notify.test.ts": [AIOSMTPD, "openssl"],
  "test/integration/rbac.test.ts": ["unzip"],
  "test/integration/repositories.test.ts": ["containers", "mount", "openssl", "rclone", "restic"],
  "test/integration/repositories-bucket.test.ts": ["containers", "moto_server", "mount", "rclone", "restic"],
  "test/integration/repositories-links.test.ts": ["containers", "mount", "restic"],
  "test/integration/repositories-versioned.test.ts": ["containers", "mount", ...VERSIONED_BUCKET],
  "test/integration/repositories-forged.test.ts": ["containers", "mount", "rclone", "restic"],
  "test/integration/repositories-keys.test.ts": ["containers", "mount", "rclone", "restic"],
  "test/integration/runtime-change.test.ts": [...CLUSTER, ...SYSTEM_RUNTIME],
  "test/integration/quotas.test.ts": ["containers", "mkfs.ext4", "mount"],
  "test/integration/state-repository.test.ts": ["containers", "mount", "restic"],
  "test/integration/store-": STORES,
  "test/integration/systemd.test.ts": ["systemd-analyze"],
  "test/integration/test-control-plane.test.ts": [],
  "test/integration/testcontainers.test.ts": [...E2E, "dockerd", "prometheus"],
  "test/integration/testcontainers-data.test.ts": [...E2E, "debootstrap", "dockerd", "mkfs.ext4"],
  "test/integration/tunnels.test.ts": [...CLUSTER, "wireguard-go"],
  "test/integration/web-past.test.ts": BROWSER,
  "test/integration/encryption.test.ts": [...CLUSTER, "tcpdump", "wireguard-go"],

  "test/e2e/": E2E,
  "test/e2e/clients/client-libraries.test.ts": [...E2E, "/usr/bin/python3"],
  "test/e2e/compose/images.test.ts": [...E2E, "docker-registry"],
  "test/e2e/compose/move.test.ts": [...E2E, "dockerd"],
  "test/e2e/failures/images.test.ts": [...E2E, "docker-registry"],
  "test/e2e/examples/blog.test.ts": [...E2E, ...BROWSER],
  "test/e2e/examples/blog-maintenance.test.ts": [...E2E, "rclone", "restic", "rsync"],
  "test/e2e/examples/uploads.test.ts": [...E2E, "rclone"],
  "test/e2e/examples/migrators.test.ts": [...POSTGRES, "rclone", "restic", "rsync"],
  "test/e2e/examples/shop.test.ts": [...E2E, "pebble", "rclone", "restic", "rsync"],
  "test/e2e/network/certificates.test.ts": [...E2E, "knotd", "knsupdate", "pebble"],
  "test/e2e/observability/faults.test.ts": [...E2E, AIOSMTPD, "mkfs.ext4", "pebble", "rclone", "restic", "rsync"],
  "test/e2e/observability/notifications.test.ts": [...E2E, ...BROWSER, AIOSMTPD],
  "test/e2e/observability/prometheus.test.ts": [...E2E, "prometheus"],
  "test/e2e/observability/scrape.test.ts": [...E2E, "prometheus"],
  "test/e2e/operations/": [...E2E, "git", "mkfs.ext4", "rclone", "restic", "rsync"],
  "test/e2e/operations/as-typed.test.ts": [...E2E, "mount", "slirp4netns"],
  "test/e2e/operations/bucket.test.ts": [...E2E, ...VERSIONED_BUCKET, "rsync"],
  "test/e2e/operations/private-mounts.test.ts": [...E2E, "mount", "slirp4netns"],
  "test/e2e/operations/failover.test.ts": [...E2E, ...CEPH_PROGRAMS],
  "test/e2e/operations/guides.test.ts": [...POSTGRES, "mount", "rclone", "restic", "rsync"],
  "test/e2e/operations/hour-in-the-source.test.ts": [...E2E, "jq"],
  "test/e2e/operations/patroni.test.ts": [...POSTGRES, "pg_ctlcluster"],
  "test/e2e/operations/upgrade.test.ts": [...E2E, "git", "rclone", "restic", "rsync"],
  "test/e2e/operations/upgrade-data.test.ts": [...POSTGRES, "git", "pg_ctlcluster", "rclone", "restic", "rsync"],
  "test/e2e/compose/workflow.test.ts": [...E2E, "docker-registry", "dockerd", "git", "restic", "rsync"],
  "test/e2e/operations/verify.test.ts": [...E2E, "docker-registry", "rclone", "restic", "rsync"],
  "test/e2e/operations/system-runtime.test.ts": [...E2E, ...SYSTEM_RUNTIME, "mount", "slirp4netns"],
  "test/e2e/operations/tutorial.test.ts": [...E2E, "mount", "slirp4netns"],
  "test/e2e/operations/readme-tour.test.ts": [...E2E, "mount", "prometheus"],
  "test/e2e/pods/images.test.ts": [...E2E, "docker-registry"],
  "test/e2e/security/shares.test.ts": [...E2E, "docker-registry"],
  "test/e2e/storage/": [...E2E, "rclone", "restic", "rsync"],
  "test/e2e/storage/consistency.test.ts": [
    ...E2E,
    "mariadb",
    "mariadbd",
    "pg_ctlcluster",
    "rclone",
    "redis-cli",
    "restic",
    "rsync",
    "sqlite3",
  ],
  "test/e2e/failures/hand-over.test.ts": [...POSTGRES, "pg_ctlcluster", "rclone", "restic", "rsync"],
  "test/e2e/failures/machine-down.test.ts": [...POSTGRES, "pg_ctlcluster", "rclone", "restic", "rsync"],
  "test/e2e/workloads/members.test.ts": [...POSTGRES, "pg_ctlcluster"],
  "test/e2e/storage/standbys.test.ts": [...POSTGRES, "pg_ctlcluster", "rclone", "restic", "rsync"],
  "test/e2e/web/": [...E2E, ...BROWSER, "firefox-esr", "pebble", "rclone", "restic", "rsync"],

  "test/containers/": [...E2E, "dockerd"],
  "test/containers/checks.test.ts": [],

  "test/machines/": LAB,
  "test/machines/lab.test.ts": [...LAB, "docker-registry"],
  "test/machines/laptop.test.ts": [...LAB, "dnsmasq", "slirp4netns"],
  "test/machines/live-site.test.ts": [...LAB, "docker-registry", "moto_server"],
  "test/machines/npm.test.ts": ["git"],
  "test/machines/pins.test.ts": ["bsdtar", "containers", "curl", "git", "mount"],
  "test/machines/release.test.ts": [...LAB, "qemu-aarch64"],
  "test/machines/replacement.test.ts": [...LAB, "docker-registry"],
  "test/machines/three-machines.test.ts": [...LAB, "nmap", "prometheus"],
  "test/machines/virtual-": [...LAB, "mkfs.ext4", "qemu-system-x86_64"],

  "test/applications/": [...LAB, "buildah", "docker-registry"],

  bounds: ["etcdctl"],
  chaos: [...E2E, "mkfs.ext4", "mount", "rclone", "restic", "rsync"],
  conformance: E2E,
  differential: [...E2E, "dockerd"],
  faults: [...STORES, "faketime", "git", "mkfs.ext4", "mount", "nsenter", "ps"],
  fresh: ["containers", "debootstrap", "git"],
  guards: ["containers", "/usr/bin/python3", "age", "mount", "rclone", "restic", "rsync"],
  month: [...E2E, "mkfs.ext4", "mount", "rclone", "restic", "rsync"],
  soak: E2E,
};

/** Returns the needs of a test file, or of a suite that is one script. */
export function declaredNeeds(item: string): readonly Need[] {
  const keys = Object.keys(NEEDS).filter((key) => item.startsWith(key));
  return keys.length === 0 ? [] : NEEDS[keys.reduce((a, b) => (a.length > b.length ? a : b))]!;
}

/** The privileges and programs that tests can use. */
export interface Host {
  readonly isRoot: boolean;
  readonly hasAccount: boolean;
  readonly containerObstacle: typeof containerObstacle;
  readonly missingPrograms: typeof missingPrograms;
}

let probed: { readonly obstacle: ReturnType<typeof containerObstacle> } | undefined;

function hasAccount(): boolean {
  try {
    return userInfo().username !== "";
  } catch {
    return false;
  }
}

export const THIS_HOST: Host = {
  isRoot: process.getuid?.() === 0,
  hasAccount: hasAccount(),
  containerObstacle: () => (probed ??= { obstacle: containerObstacle() }).obstacle,
  missingPrograms,
};

/** Why tests cannot run. */
export interface Obstacle {
  readonly reason: string;
  /** The programs to install. Empty if the tests could not run with them either. */
  readonly programs: readonly ProgramName[];
}

/** Returns why a test file or a script cannot run, or undefined if it can. */
export function findObstacle(item: string, host = THIS_HOST): Obstacle | undefined {
  const needs = declaredNeeds(item);
  const cause = needs.includes("containers") ? host.containerObstacle()?.cause : undefined;
  if (cause !== undefined) return { reason: `cannot create containers: ${cause}`, programs: [] };
  if (needs.includes("root") && !host.isRoot) return { reason: "needs root", programs: [] };
  if (needs.includes("account") && !host.hasAccount) return { reason: "this user ID has no account", programs: [] };
  const programs = host.missingPrograms(
    needs.filter((need) => need !== "account" && need !== "root" && need !== "containers"),
  );
  return programs.length === 0 ? undefined : { reason: `not installed: ${programs.join(", ")}`, programs };
}
