/**
 * The Debian package of each program that a command or test needs. A key is the name of a program, several names of
 * which one suffices, the name of a library, or the path of a file.
 */
export const PACKAGES = {
  "/usr/bin/containerd": "containerd",
  "/usr/bin/python3": "python3",
  "/usr/lib/cni/bridge": "containernetworking-plugins",
  "/usr/lib/python3/dist-packages/OpenSSL": "python3-openssl",
  "/usr/lib/python3/dist-packages/aiosmtpd": "python3-aiosmtpd",
  "/usr/sbin/nats-server": "nats-server",
  "/usr/share/doc/qemu-block-extra": "qemu-block-extra",
  "/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf": "fonts-dejavu-core",
  age: "age",
  aws: "awscli",
  bsdtar: "libarchive-tools",
  buildah: "buildah",
  busybox: "busybox-static",
  "ceph-crash": "ceph-base",
  "ceph-fuse": "ceph-fuse",
  "ceph-mds": "ceph-mds",
  "ceph-mon": "ceph-mon",
  "ceph-osd": "ceph-osd",
  chromium: "chromium",
  conntrack: "conntrack",
  containerd: "containerd",
  curl: "curl",
  debootstrap: "debootstrap",
  dnsmasq: "dnsmasq-base",
  "docker-registry": "docker-registry",
  dockerd: "docker.io",
  etcd: "etcd-server",
  etcdctl: "etcd-client",
  faketime: "faketime",
  "firefox-esr": "firefox-esr",
  git: "git",
  gpgv: "gpgv",
  haproxy: "haproxy",
  "host-local": "containernetworking-plugins",
  ip: "iproute2",
  iptables: "iptables",
  jq: "jq",
  knotd: "knot",
  knsupdate: "knot-dnsutils",
  "libatomic.so.1": "libatomic1",
  "libjemalloc.so.2": "libjemalloc2",
  mariadb: "mariadb-client-core",
  mariadbd: "mariadb-server-core",
  "mkfs.ext4": "e2fsprogs",
  "mkfs.xfs": "xfsprogs",
  moto_server: "python3-moto",
  mount: "mount",
  "nats-server": "nats-server",
  nft: "nftables",
  nmap: "nmap",
  nsenter: "util-linux",
  openssl: "openssl",
  pebble: "pebble",
  pg_ctlcluster: "postgresql",
  prometheus: "prometheus",
  ps: "procps",
  "qemu-aarch64": "qemu-user",
  "qemu-img": "qemu-utils",
  "qemu-storage-daemon": "qemu-system-common",
  "qemu-system-x86_64": "qemu-system-x86",
  radosgw: "radosgw",
  rclone: "rclone",
  "redis-cli": "redis-tools",
  restic: "restic",
  rsync: "rsync",
  runc: "runc",
  shellcheck: "shellcheck",
  slirp4netns: "slirp4netns",
  sqlite3: "sqlite3",
  ss: "iproute2",
  ssh: "openssh-client",
  strace: "strace",
  "systemd-analyze": "systemd",
  tcpdump: "tcpdump",
  unzip: "unzip",
  "update-ca-certificates update-ca-trust": "ca-certificates",
  wg: "wireguard-tools",
  "wireguard-go": "wireguard-go",
} as const;

export type ProgramName = keyof typeof PACKAGES;

/** The programs of a server. It opens the machine's firewalls with nft and iptables. */
export const SERVER_PROGRAMS: readonly ProgramName[] = [
  "nats-server",
  "ip",
  "nft",
  "iptables",
  "update-ca-certificates update-ca-trust",
];

/** The programs of servers and nodes. Their packages are also the dependencies of a release. */
export const CLUSTER_PROGRAMS: readonly ProgramName[] = [
  "containerd",
  "runc",
  "host-local",
  "conntrack",
  "haproxy",
  "busybox",
  "nsenter",
  "wg",
  ...SERVER_PROGRAMS,
];

/** The programs of the pinned runtime's part `backup`. */
export const BACKUP_PROGRAMS: readonly ProgramName[] = ["rclone", "restic"];

/** The programs that the pinned runtime provides. */
export const RUNTIME_PROGRAMS: readonly ProgramName[] = [
  "containerd",
  "runc",
  "host-local",
  "nats-server",
  ...BACKUP_PROGRAMS,
];

/** Returns the programs that a machine gets from its distribution, depending on whether it has the pinned runtime. */
export function distributionPrograms(hasRuntime: boolean): ProgramName[] {
  return CLUSTER_PROGRAMS.filter((name) => !(hasRuntime && RUNTIME_PROGRAMS.includes(name)));
}

/** The programs of the tests with Ceph. From Debian 13 on, qemu-storage-daemon is in the package of qemu-img. */
export const CEPH_PROGRAMS: readonly ProgramName[] = [
  ...(["ceph-crash", "ceph-fuse", "ceph-mds", "ceph-mon", "ceph-osd", "mkfs.ext4", "mount"] as const),
  ...(["qemu-img", "qemu-storage-daemon", "/usr/share/doc/qemu-block-extra"] as const),
];

/** Returns the Debian packages of programs, each once. */
export function debianPackages(programs: readonly ProgramName[]): string[] {
  return [...new Set(programs.map((program) => PACKAGES[program]))];
}
