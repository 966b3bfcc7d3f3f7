import { networkInterfaces } from "node:os";
import { type Service, isClusterPort } from "@trireme/api";
import { sleep } from "@trireme/base";
import { ANY_ADDRESS, INGRESS_BINDINGS, type Listener, boundPortsOf } from "@trireme/contracts";
import { findProgram, readListeners } from "@trireme/machine";
import { findPortConflicts } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { printable } from "../../shared/colour.ts";
import { listenError } from "../../shared/doctor/ports.ts";
import { CliError, type Problem } from "../../shared/errors/problem.ts";
import { localClusterOf } from "../../lab/local/api.ts";
import type { Change } from "../../kubectl/manifests/apply.ts";

/** Nodes report their sockets every 2 s, so a program that has just stopped may still be listed. */
const RECHECKS = 4;
const RECHECK_MS = 1000;

/** Rejects ports that another Service, an Ingress or, for a compose project, a program holds. Docker will free `freed`. */
export async function checkPorts(
  access: Access,
  changes: readonly Change[],
  isCompose: boolean,
  freed: readonly number[] = [],
): Promise<void> {
  const planned = changes.map((one) => ({ ...one, object: one.manifest.object }));
  const options = { isCompose, recentListeners, ownListeners: localClusterOf(access) && ownListeners };
  const find = async () =>
    (await findPortConflicts(access.client, planned, options)).filter(({ index, isHidden, isReported, object }) => {
      const ports = object.kind === "Ingress" ? INGRESS_BINDINGS : boundPortsOf(object as Service);
      const wanted = index === undefined ? ports : [(object as Service).spec.ports![index]!];
      return !((isReported || isHidden) && wanted.some(({ port }) => freed.includes(port)));
    });
  let conflicts = await find();
  for (let i = 0; i < RECHECKS && conflicts.length > 0 && conflicts.every(({ isReported }) => isReported); i++) {
    await sleep(RECHECK_MS);
    conflicts = await find();
  }
  const problems = changes.flatMap(({ manifest }) =>
    conflicts
      .filter(({ object }) => object === manifest.object)
      .map(({ fix, index, message }): Problem => {
        const place = manifest.locate?.(index === undefined ? "spec" : `spec.ports[${index}].port`) ?? manifest.place;
        return { id: "port-in-use", message: printable(message), place, fix };
      }),
  );
  if (problems.length > 0) throw new CliError(problems, { outcome: "nothing was applied" });
}

/** Returns the sockets of this machine. One that only runs Docker may lack `ss`, so the ports are tried there. */
async function ownListeners(services: readonly Service[]): Promise<Listener[]> {
  if (findProgram("ss") !== undefined) return readListeners();
  const taken: Listener[] = [];
  for (const { port } of services.flatMap(boundPortsOf)) {
    if ((await listenError(port, "127.0.0.1")) !== "EADDRINUSE") continue;
    taken.push({ protocol: "tcp", address: ANY_ADDRESS, port, program: "" });
  }
  return taken;
}

/** On a node itself, returns its sockets, which include those of programs that have started since its report. */
async function recentListeners(published: readonly string[]): Promise<Listener[]> {
  const own = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  const all = published.some((address) => own.includes(address)) ? await readListeners() : [];
  return all.filter(({ port, protocol }) => !isClusterPort(protocol, port));
}
