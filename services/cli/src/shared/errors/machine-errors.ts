import type { Entry } from "./entry.ts";
import { EXIT } from "./exit-codes.ts";

/** Errors of the machine on which `tri` runs. */
export const MACHINE_ERRORS = {
  "needs-root": {
    code: "Forbidden",
    title: "this command needs root",
    fix: "run it again with sudo",
    details:
      "Servers and nodes create network namespaces, cgroups, mounts and firewall rules, and their keys are " +
      "readable only by root. Commands that only use the API work for any user with a kubeconfig.",
  },
  "no-containers": {
    code: "Forbidden",
    title: "containers cannot run here",
    fix: "run the command as root on Linux, or with a Docker engine",
    details:
      "A node needs root on Linux with CAP_SYS_ADMIN, CAP_NET_ADMIN and writable cgroups. Without them, `tri up` runs " +
      "the local cluster in a Docker container. Without Docker, it runs only the servers, which serve the API but " +
      "start no pods. `tri doctor` shows what this machine allows.",
  },
  "needs-linux": {
    code: "BadRequest",
    title: "this command needs a Linux machine with the full release",
    fix: "run it on a machine of the cluster, or install the .deb or the archive on Linux",
    details:
      "The npm package contains only the client, which uses the API of a cluster. Servers, nodes and the local " +
      "cluster need Linux, root and the programs of the full release.",
  },
  "permission-denied": {
    code: "Forbidden",
    title: "a file is not accessible",
    fix: "run the command with sudo, or use a path that this user may access",
    details:
      "The user needs permission for the file and for each folder above it; `namei -l PATH` lists them. Data " +
      "directories contain the keys of the cluster and are accessible only to root.",
  },
  "read-only-disk": {
    code: "InternalError",
    title: "the file system is read-only",
    fix: "use a path on a writable file system, or mount this one writable",
    details:
      "`findmnt -T PATH` shows the mount options. The kernel also makes a file system read-only after disk " +
      "errors, which `dmesg` lists.",
  },
  "disk-full": {
    code: "InternalError",
    title: "the disk is full",
    fix: "free space on this file system (`df -h`, `df -i`), and run the command again",
    details:
      "A write fails if the file system has no free blocks or inodes, or if a quota is exhausted. Free space is " +
      "checked before a cluster is created. `tri down --purge --cluster NAME` deletes an unused local cluster. " +
      "Never delete single files of a server's store.",
  },
  "port-in-use": {
    code: "Conflict",
    title: "a port is in use",
    fix: "stop the program that listens on it (`ss -ltnp`), or choose another port or address",
    details:
      "Servers and nodes listen on fixed ports of their address. Debian starts etcd and nats-server as services " +
      "when their packages are installed by hand, and these use the same ports. `tri doctor` lists each port in " +
      "use with its process.",
  },
  "address-not-local": {
    code: "Invalid",
    title: "the address does not belong to this machine",
    fix: "use an address that `ip -brief address` lists",
    details:
      "A program can listen only on an address of one of the machine's interfaces. The public address of a " +
      "cloud machine is often translated outside of it; use the private address there.",
  },
  "address-changed": {
    code: "Conflict",
    exit: EXIT.addressChanged,
    title: "the address of this machine has changed",
    fix: "give the machine its previous address again",
    details:
      "Certificates, the store's member list and the other machines contain the address. A machine moves with " +
      "`tri server --address NEW --install` or `tri agent --address NEW --install`, unless it is one of two servers. " +
      "Use static addresses or DHCP reservations for all machines.",
  },
  "server-removed": {
    code: "Conflict",
    exit: EXIT.serverRemoved,
    title: "this server was removed from its cluster",
    fix: "join it again as a new server; `tri doctor` prints the commands",
    details:
      "`tri server remove` has removed it, or `tri server recover` has continued without it. Its store is " +
      "outdated, so its control plane does not start. The volumes of its node are kept.",
  },
  "store-lost": {
    code: "Conflict",
    exit: EXIT.serverRemoved,
    title: "this server has lost its store",
    fix: "`tri doctor` prints the command that loses least",
    details:
      "The folder `store` of its data directory is missing, damaged or outdated. While the other servers are a " +
      "majority, the server replaces its member by itself. It never starts as the same member or founds the " +
      "cluster again, because it has lost votes and acknowledged writes.",
  },
  "range-overlap": {
    code: "Conflict",
    title: "a range of the cluster overlaps a network of this machine",
    fix: "remove the route, or create the cluster with other ranges (--pod-cidr, --service-cidr)",
    details:
      "Nodes send packets for the pod and Service ranges to pods, so hosts with such addresses become " +
      "unreachable. The ranges are fixed when the first server starts. `ip route show table all` lists the routes.",
  },
  "missing-program": {
    code: "NotFound",
    title: "a required program is not installed",
    fix: "install it, or add its folder to PATH",
    details:
      "On Debian, `tri` installs the packages that it needs when it runs as root. On other systems it prints " +
      "their Debian names. A program that is too old counts as missing. `tri doctor` checks them all.",
  },
  "packages-interrupted": {
    code: "Conflict",
    title: "the package manager was interrupted",
    fix: "run `dpkg --configure -a; apt-get -f install` as root, and then this command again",
    details:
      "An earlier installation ended before its packages were configured, and apt installs nothing until that " +
      "is completed. `tri` does not complete it, because it may concern unrelated packages. `dpkg --audit` " +
      "lists them; `apt-get -f install` repairs their dependencies.",
  },
  "packages-locked": {
    code: "Conflict",
    title: "another package manager is running",
    fix: "wait until it has finished, and run this command again",
    details:
      "Only one program at a time can install packages. On a new machine, automatic upgrades often run for " +
      "several minutes. Do not delete the lock files, because concurrent installations corrupt the package " +
      "database.",
  },
  "packages-conflict": {
    code: "Conflict",
    title: "a required package conflicts with an installed one",
    fix: "install the missing programs in another way, or remove the conflicting packages yourself",
    details:
      "Trireme never lets apt remove a package. It uses any program of the right name on PATH or in the usual " +
      "folders, such as containerd and runc of Docker's package containerd.io.",
  },
  "download-failed": {
    code: "ServiceUnavailable",
    title: "a download failed",
    fix: "check the network, DNS and proxy settings of this machine, and run this command again",
    details:
      "The first run downloads Debian packages with apt, and Node and libraries from the npm registry. It uses " +
      "apt's sources and the variables https_proxy and npm_config_registry. Only npm reads NODE_EXTRA_CA_CERTS.",
  },
  "setup-failed": {
    code: "InternalError",
    title: "an installation or build step failed",
    fix: "correct what the output above reports, and run this command again",
    details:
      "The script `tri` installs and builds what is missing before it runs a command. Completed steps are not " +
      "repeated. Deleting node_modules in the checkout repeats the installation of libraries and the build.",
  },
  "cluster-busy": {
    code: "Conflict",
    title: "another command is changing the local cluster",
    fix: "wait until it has finished",
    details:
      "Commands that start, stop or restore a local cluster hold a lock. The lock is released when its process " +
      "exits, so it never has to be removed by hand.",
  },
} satisfies Record<string, Entry>;
