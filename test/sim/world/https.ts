// Stubs node:https in simulated processes. The simulation never calls the metrics or health endpoints.
import { EventEmitter } from "node:events";
import { world } from "./world.ts";

class IdleServer extends EventEmitter {
  listen(): void {
    world.after(0, () => this.emit("listening"));
  }

  close(): void {
    this.removeAllListeners();
  }

  closeAllConnections(): void {
    this.removeAllListeners();
  }
}

export function createServer(): IdleServer {
  return new IdleServer();
}
