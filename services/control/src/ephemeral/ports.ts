import { once } from "node:events";
import { type AddressInfo, Server } from "node:net";

const MAX_ATTEMPTS = 100;

/**
 * Listens on a port that the kernel assigns, and on the next one: clients of a kubeconfig find gRPC after REST. The
 * sockets stay open, so no other process can take these ports.
 */
export async function listenOnPair(host: string): Promise<[Server, Server]> {
  for (let attempt = 1; ; attempt++) {
    const first = await listen(0, host);
    try {
      return [first, await listen((first.address() as AddressInfo).port + 1, host)];
    } catch (thrown) {
      first.close();
      if (attempt === MAX_ATTEMPTS) throw thrown;
    }
  }
}

async function listen(port: number, host: string): Promise<Server> {
  const server = new Server({ noDelay: true }).listen(port, host);
  await once(server, "listening");
  return server;
}
