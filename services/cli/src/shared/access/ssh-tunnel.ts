import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { pipeline } from "node:stream";
import { startProgram } from "@trireme/system";

/** Disables the parts of an ssh configuration that are meant for interactive logins. */
export const SSH_OPTIONS = ["-T", "-oRemoteCommand=none", "-oClearAllForwardings=yes", "-oConnectTimeout=20"];

/**
 * Whether text is `[USER@]HOST`, an alias or `ssh://[USER@]HOST[:PORT]`. Destinations are also read from the cluster,
 * and ssh expands them in a ProxyCommand, so options and shell syntax are rejected.
 */
export function isSshDestination(text: string): boolean {
  return /^(?:ssh:\/\/)?(?:\w[\w.@-]*@)?[\w[][\w.:[\]-]*$/.test(text);
}

const tunnels = new Set<string>();

/** Whether an address is that of a tunnel, which ends with this process. */
export function isTunnel(address: string): boolean {
  return tunnels.has(address);
}

/**
 * Listens on loopback until the process exits, and forwards each connection through ssh to `target`, as `host:port`.
 * Returns the address of the listener. The connections are not decrypted.
 */
export async function openTunnel(destination: string, target: string): Promise<string> {
  const exited = new AbortController();
  process.once("exit", () => exited.abort());
  const server = createServer((socket) => {
    const args = [...SSH_OPTIONS, "-oBatchMode=yes", "-oLogLevel=ERROR", "-W", target, "--", destination];
    const ssh = startProgram(["ssh", ...args], { signal: exited.signal });
    ssh.on("error", () => socket.destroy());
    ssh.stderr.on("data", (data: Buffer) => process.stderr.write(data));
    pipeline(socket, ssh.stdin, () => ssh.kill());
    pipeline(ssh.stdout, socket, () => socket.destroy());
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  tunnels.add(address);
  return address;
}
