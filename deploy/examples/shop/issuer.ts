/**
 * Runs Pebble, an ACME test server, to issue Ingress certificates for a local cluster until interrupted. Writes its
 * root CA certificate to a file.
 */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { startPebble } from "@trireme/fixtures";

const { values } = parseArgs({
  options: {
    cluster: { type: "string", default: "local" },
    root: { type: "string", default: "root.pem" },
    "validity-seconds": { type: "string", default: "600" },
  },
});

function tri(args: readonly string[], input = ""): string {
  const program = join(import.meta.dirname, "../../../tri");
  return execFileSync(program, [...args, "--cluster", values.cluster], { input, encoding: "utf8" });
}

/** Applies `data` to the cluster settings ConfigMap, replacing the keys set by the previous call. */
function configure(data: Readonly<Record<string, string>>): void {
  const metadata = { name: "trireme-settings", namespace: "kube-system" };
  tri(["apply", "-f", "-"], JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data }));
}

interface Host {
  readonly address: string;
}

const { nodes, servers } = JSON.parse(tri(["status", "-o", "json"])) as { nodes: Host[]; servers: Host[] };
const route = execFileSync("ip", ["-json", "route", "get", servers[0]!.address], { encoding: "utf8" });
const [{ prefsrc }] = JSON.parse(route) as [{ prefsrc: string }];
const pebble = await startPebble(prefsrc, {
  target: nodes[0]!.address,
  validitySeconds: Number(values["validity-seconds"]),
});
try {
  writeFileSync(values.root, await pebble.root());
  configure({ "ingress.acme-directory": pebble.directory, "ingress.acme-ca": pebble.ca });
  process.stdout.write(`issuing certificates; the root CA certificate is in ${values.root}\n`);
  await Promise.race([once(process, "SIGINT"), once(process, "SIGTERM")]);
} finally {
  configure({});
  await pebble.stop();
}
