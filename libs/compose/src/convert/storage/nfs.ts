/** NFS exports in the `driver_opts` of Docker's local driver. Like a folder of a node, each is a PersistentVolume. */
import type { PersistentVolume, PersistentVolumeClaim } from "@trireme/api";
import type { Value } from "../../value.ts";
import type { NfsExport } from "../context.ts";
import { isExternal } from "../stored-files.ts";

/** Returns the export of a top-level volume, unless it has none or a class replaces it. */
export function nfsExportOf(definition: Value): NfsExport | undefined {
  const type = definition.given("driver_opts.type")?.text;
  if ((type !== "nfs" && type !== "nfs4") || (definition.given("driver")?.text ?? "local") !== "local")
    return undefined;
  if (isExternal(definition) || definition.given("x-trireme.storage_class")) return undefined;
  const device = definition.require("driver_opts").require("device");
  const [, host, path = ""] = /^(?:([^/]*):)?(\/\P{Cc}*?)\/*$/u.exec(device.text) ?? device.invalid("[SERVER]:/PATH");
  const all = definition.given("driver_opts.o")?.text.match(/[^,\s]+/g) ?? [];
  const address = all.findLast((one) => one.startsWith("addr="))?.slice("addr=".length) ?? host ?? "";
  const server = address.replace(/^\[(.*)\]$/, "$1");
  if (!/^[\w:][\w.:-]*$/.test(server)) device.fail("the NFS server is missing or invalid", 'set o: "addr=SERVER"');
  const options = all.filter((one) => !one.startsWith("addr="));
  if (type === "nfs4" && !options.some((one) => /^(?:nfs)?vers=/.test(one))) options.push("nfsvers=4");
  return { address: `${server}:${path}`, server, path, options };
}

/** Returns the spec of the volume for a claim. With `Retain`, no deletion reaches the server. */
export function nfsVolumeSpec(
  { options, path, server }: NfsExport,
  { metadata: { name, namespace }, spec }: PersistentVolumeClaim,
): PersistentVolume["spec"] {
  return {
    accessModes: spec.accessModes!,
    capacity: spec.resources!.requests!,
    claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: namespace!, name },
    persistentVolumeReclaimPolicy: "Retain",
    mountOptions: options,
    nfs: { server, path },
  };
}
