/**
 * Goal: a cluster runs on the distribution's containerd, which is 1.6 on Debian 12, if the pinned runtime is unavailable
 * or not wanted, and keeps it. Method: the README's first command on a closed machine.
 */
import { expect, it } from "vitest";
import { ROOT } from "../cluster.ts";
import { README, SHARED_MOUNTS, startMachine } from "./closed-machine.ts";

const UP = `${README[0]![0]!} --servers 1 --nodes 1 2>&1`;
const PROGRAMS = `for name in containerd nats; do
  readlink /proc/$(grep -ohE '[0-9]+' /var/lib/trireme/typed/hosts/*/run/$name.pid | head -n 1)/exe
done`;
const SYSTEM = "/usr/bin/containerd\n/usr/sbin/nats-server\n";

const HIDE_PINNED = `mkdir /run/tools; mount --bind ${ROOT}/.tools /run/tools; mount -t tmpfs tools ${ROOT}/.tools
  ln -s /run/tools/* ${ROOT}/.tools; rm -f ${ROOT}/.tools/runtime-*`;

it("falls back with one line if no mirror can be reached, and stays when the pinned runtime appears", async () => {
  const sh = await startMachine(`${SHARED_MOUNTS}; ${HIDE_PINNED}`);
  expect((await sh(UP)).match(/using the system's .*/g)).toEqual([expect.stringContaining("failed to download")]);
  expect(await sh("curl -fsS -m 30 http://127.0.0.1:8080/")).toMatch(/^web-/);

  await sh(`ln -sf /run/tools/runtime-* .tools; ./tri local down`);
  expect(await sh(UP)).toContain("using the system's");
  expect(await sh(PROGRAMS)).toBe(SYSTEM);
});

it("runs on the system's runtime with TRIREME_RUNTIME=system, which later commands need not repeat", async () => {
  const sh = await startMachine(SHARED_MOUNTS);
  await sh(`TRIREME_RUNTIME=system ${UP}`);
  expect(await sh("curl -fsS -m 30 http://127.0.0.1:8080/")).toMatch(/^web-/);
  await sh("./tri upgrade");
  expect(await sh(PROGRAMS)).toBe(SYSTEM);
  expect(await sh("./tri doctor --offline; true")).toMatch(/^ok +runtime +the system's programs$/m);
});
