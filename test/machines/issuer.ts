/**
 * `node issuer.ts ADDRESS TARGET DIR` runs Pebble on ADDRESS until it is terminated. All names resolve to TARGET. It writes
 * `ca.pem` for its own URL and `root.pem` for the certificates that it issues to DIR, and then prints its URL.
 */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { startPebble } from "@trireme/fixtures";

const [address, target, dir] = process.argv.slice(2) as [string, string, string];
const pebble = await startPebble(address, { target, validitySeconds: 86_400 });
try {
  writeFileSync(`${dir}/ca.pem`, pebble.ca);
  writeFileSync(`${dir}/root.pem`, await pebble.root());
  process.stdout.write(pebble.directory);
  await once(process, "SIGTERM");
} finally {
  await pebble.stop();
}
