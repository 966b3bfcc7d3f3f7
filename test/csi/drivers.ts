/** The storage behind the test drivers. Each operation is an idempotent shell script. */
import { must } from "../e2e/process.ts";

/**
 * Scripts run in the directory that all hosts share. They get the volume in $ID, and $BYTES, $NODE or $TARGET.
 * A volume is attached while `attached/$ID/$NODE` exists.
 */
interface Driver {
  readonly create: string;
  readonly remove: string;
  /** Runs only if $TARGET is not mounted. */
  readonly stage: string;
  /** Runs after $TARGET was unmounted. */
  readonly unstage?: string;
  /** Runs before a detach is reported, and makes all later writes of the node fail. */
  readonly revoke?: string;
  readonly attaches: boolean;
  readonly accessModes: string;
}

/** The FUSE export of an image is busy until the kernel has released its file system. */
const STOP_EXPORT = `unmount /tmp/$ID
  if [ -e /tmp/$ID.pid ]; then kill -9 $(cat /tmp/$ID.pid); rm /tmp/$ID.pid; fi`;

export type DriverName = "folder" | "rbd" | "cephfs";

export const DRIVERS: Readonly<Record<DriverName, Driver>> = {
  folder: {
    attaches: true,
    accessModes: "ReadWriteOnce,ReadWriteMany",
    create: "mkdir -p volumes/$ID",
    remove: "rm -rf volumes/$ID",
    stage: "ls attached/$ID/$NODE; mount --bind volumes/$ID $TARGET",
  },
  // Images have no exclusive lock, so only the order of Trireme's calls prevents a second writer.
  rbd: {
    attaches: true,
    accessModes: "ReadWriteOnce",
    create: "rbd info $ID || { touch $ID.new; rbd create $ID --size ${BYTES}B --image-feature layering; }",
    remove: "if rbd info $ID; then rbd rm $ID; fi",
    // The client is recorded in the attachment before its first write. That fails once a detach has begun.
    stage: `${STOP_EXPORT}
      touch /tmp/$ID
      setsid -f qemu-storage-daemon --pidfile /tmp/$ID.pid \
        --blockdev driver=rbd,node-name=v,pool=rbd,image=$ID,conf=$CEPH_CONF,cache.direct=on,discard=unmap \
        --export type=fuse,id=e,node-name=v,mountpoint=/tmp/$ID,writable=on >>$NODE.log 2>&1
      timeout 30 sh -c 'until [ -s /tmp/$ID.pid ]; do sleep 0.1; done'
      clients=$(rbd status $ID | grep -o "$ADDRESS:0/[0-9]*")
      echo "$clients" >>attached/$ID/$NODE/clients
      ls attached/$ID/$NODE
      if [ -e $ID.new ]; then mkfs.ext4 -qF -N 20000 -O ^resize_inode,sparse_super2 -E nodiscard /tmp/$ID; rm $ID.new; fi
      device=$(losetup --find --show --direct-io=on /tmp/$ID)
      trap "losetup --detach $device" EXIT
      mount -t ext4 -o errors=remount-ro $device $TARGET`,
    unstage: STOP_EXPORT,
    revoke: "for client in $(cat detached/$ID/$NODE/clients); do ceph osd blocklist add $client 86400; done",
  },
  cephfs: {
    attaches: false,
    accessModes: "ReadWriteOnce,ReadWriteMany",
    // Each volume is a file system, with the one metadata server. So there can be only one.
    create: "ceph fs new $ID meta data; ceph fs set $ID session_timeout 30",
    remove: "ceph fs fail $ID; ceph fs rm $ID --yes-i-really-mean-it",
    stage: "ceph-fuse --client_fs $ID $TARGET >>$NODE.log 2>&1",
  },
};

export const fullName = (driver: DriverName): string => `${driver}.test.trireme.dev`;

/** These functions do not access the mount, which may be dead. */
const FUNCTIONS = `mounted() { grep -qF " $1 " /proc/self/mounts; }
  unmount() { if mounted $1; then umount -ci $1; fi; }`;

export function runScript(
  dir: string,
  script: string,
  variables: Readonly<Record<string, string>> = {},
): Promise<string> {
  const env = { CEPH_CONF: `${dir}/ceph.conf`, ...variables };
  return must("sh", ["-ec", `${FUNCTIONS}\n${script}`], { cwd: dir, env, timeoutMs: 120_000 });
}
