import { expect, it } from "vitest";
import { quotaMountOf } from "./quotas.ts";

const MOUNTS = `
21 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw
30 21 254:16 / /var/lib rw,relatime shared:2 - ext4 /dev/vdb rw,prjquota
31 30 0:40 / /var/lib/memory rw - tmpfs tmpfs rw,size=1024k
32 21 254:32 / /mnt/with\\040space rw - xfs /dev/vdc rw,attr2,inode64,prjquota
33 21 254:48 / /mnt/counted rw - xfs /dev/vdd rw,attr2,inode64,pqnoenforce
34 21 254:64 / /srv rw - ext4 /dev/vde rw,prjquota
35 34 254:80 / /srv rw - ext4 /dev/vdf rw
`;

it.each([
  ["/var/lib/volumes/a", "/var/lib"],
  ["/var/lib", "/var/lib"],
  ["/var/library/a", undefined],
  ["/var/lib/memory/a", undefined],
  ["/mnt/with space/a", "/mnt/with space"],
  ["/mnt/counted/a", undefined],
  ["/srv/a", undefined],
])("the file system of %s that enforces quotas is %s", (path, expected) => {
  expect(quotaMountOf(MOUNTS, path)).toBe(expected);
});
