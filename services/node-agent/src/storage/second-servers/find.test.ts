import type { Pod } from "@trireme/api";
import { expect, it } from "vitest";
import { type Process, findSecondServers } from "./find.ts";

const OWN = "11111111-1111-1111-1111-111111111111";
const OTHER = "22222222-2222-2222-2222-222222222222";
const DATA = "/var/lib/postgresql/data";
const DOCKER = `0::/system.slice/docker-${"ab".repeat(32)}.scope`;
const MACHINE = "1 0 8:1 / / rw - ext4 /dev/sda1 rw";

const volumeMounts = [
  { name: "data", mountPath: DATA },
  { name: "dumps", mountPath: "/backups" },
];
const POD = { metadata: { uid: OWN }, spec: { containers: [{ image: "postgres:16", volumeMounts }] } } as Pod;
const inPod = (uid: string): string => `0::/trireme/pods/pod${uid}/${"cd".repeat(32)}`;
const postgres = (cwd: string) => ({ comm: "postgres", cwd });

/** Each mount is `SOURCE:TARGET` or `SOURCE:TARGET:ro`. */
function container(cgroup: string, mounts: readonly string[], server?: Process["server"]): Process {
  const lines = mounts.map((mount) => {
    const [source, target, mode = "rw"] = mount.split(":");
    return `3 2 8:1 ${source} ${target} ${mode},relatime - ext4 /dev/sda1 rw`;
  });
  return { pid: 7, cgroup, server, mountinfo: ["2 0 0:50 / / rw - overlay overlay rw", ...lines].join("\n") };
}

const SAME = [`/shop/data:${DATA}`];
const find = (other: Process) =>
  findSecondServers([POD], [container(inPod(OWN), [...SAME, "/shop:/backups"], postgres(DATA)), other], MACHINE);

it.each([
  ["Docker's container of the same file", container(DOCKER, SAME), { container: "abababababab" }],
  ["a server behind another mount", container(DOCKER, ["/shop:/app"], postgres("/app/data")), {}],
  ["a server of the machine", { pid: 7, cgroup: "0::/", mountinfo: MACHINE, server: postgres("/shop/data") }, {}],
  ["a server in another pod", container(inPod(OTHER), SAME, postgres("/")), { otherPod: OTHER }],
])("finds %s", (_, other, owner) => {
  expect(find(other)).toMatchObject([{ pod: OWN, volume: "data", pid: 7, ...owner }]);
});

it.each([
  ["its own pod", container(inPod(OWN), SAME, postgres(DATA))],
  ["a pod without a server, as that of a backup or of `tri run`", container(inPod(OTHER), SAME)],
  ["a reader", container(DOCKER, [`${SAME[0]}:ro`], postgres(DATA))],
  ["a server on a copy", container(inPod(OTHER), [`/copy/data:${DATA}`], postgres(DATA))],
  ["a server that shares the dumps", container(DOCKER, ["/shop:/backups", `/shop/b:${DATA}`], postgres(DATA))],
  ["a file manager", container(DOCKER, ["/shop:/srv"])],
  ["a mount of the machine", { pid: 7, cgroup: "0::/", mountinfo: `${MACHINE}\n3 1 8:1 /shop/data ${DATA} rw - ext4` }],
])("ignores %s", (_, other) => {
  expect(find(other)).toEqual([]);
});

it("does not compare each mount of a pod's spec with each mount of its processes", () => {
  const paths = Array.from({ length: 20_000 }, (_, index) => `/data/${index % 1000}`);
  const containers = [{ image: "postgres:16", volumeMounts: paths.map((mountPath) => ({ name: "data", mountPath })) }];
  const mounts = paths.slice(0, 1000).map((path) => `/own:${path}`);
  const processes = [container(inPod(OWN), mounts, postgres("/"))];
  const before = process.cpuUsage();
  expect(findSecondServers([{ ...POD, spec: { containers } } as Pod], processes, MACHINE)).toEqual([]);
  expect(process.cpuUsage(before).user).toBeLessThan(2_000_000);
});
