import { existsSync, lstatSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { type Clock, TriremeError, errorFrom, hasCode } from "@trireme/base";
import { mapKubeletPath } from "@trireme/machine";
import type { NodeGetInfoResponse } from "@trireme/proto/csi/v1/csi";
import type { Logger } from "@trireme/telemetry";
import { Tasks } from "../mounted/tasks.ts";
import type { NodeApi } from "./node-api.ts";
import { Driver, callSocket } from "./rpc.ts";

interface Socket {
  readonly path: string;
  state: "new" | "failed" | "registered";
  driver?: Driver;
  info?: NodeGetInfoResponse;
}

interface RegistryOptions {
  readonly kubeletDir: string;
  readonly api: NodeApi;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Registers the CSI drivers that have a socket in `plugins_registry`, and deregisters them when it is gone. */
export class DriverRegistry {
  private readonly options: RegistryOptions;
  private readonly tasks: Tasks;
  /** By name, inode and time of creation: a registrar that restarts expects another registration. */
  private readonly sockets = new Map<string, Socket>();

  constructor(options: RegistryOptions) {
    this.options = options;
    this.tasks = new Tasks(options.clock, options.log);
  }

  has(name: string): boolean {
    return this.socketOf(name) !== undefined;
  }

  get(name: string): Driver {
    const driver = this.socketOf(name)?.driver;
    if (driver !== undefined) return driver;
    const fix = "check that its pod runs on this node";
    throw new TriremeError("NotFound", `driver name ${name} not found in the list of registered CSI drivers: ${fix}`);
  }

  async sync(): Promise<void> {
    await this.tasks.run("list drivers", async () => this.scan());
    const pending = [...this.sockets].filter(([, { state }]) => state !== "registered");
    await Promise.all(pending.map(([id, socket]) => this.tasks.run(`register ${id}`, () => this.register(socket))));
    await this.tasks.run("announce drivers", () => this.announce());
  }

  private socketOf(name: string): Socket | undefined {
    return [...this.sockets.values()].findLast(({ driver }) => driver?.name === name);
  }

  private scan(): void {
    const dir = join(this.options.kubeletDir, "plugins_registry");
    const gone = new Set(this.sockets.keys());
    for (const name of existsSync(dir) ? readdirSync(dir) : []) {
      const path = join(dir, name);
      const found = lstatSync(path, { throwIfNoEntry: false });
      if (name.startsWith(".") || !found?.isSocket()) continue;
      const id = `${name} ${found.ino} ${found.mtimeMs}`;
      if (!gone.delete(id)) this.sockets.set(id, { path, state: "new" });
    }
    for (const id of gone) this.sockets.delete(id);
  }

  private async register(socket: Socket): Promise<void> {
    const { api, kubeletDir, log } = this.options;
    const { RegistrationService: service } = await import("@trireme/proto/pluginregistration/api");
    const notify = (error: string): Promise<unknown> =>
      callSocket(socket.path, service.notifyRegistrationStatus, { pluginRegistered: error === "", error });
    try {
      const { endpoint, name, supportedVersions, type } = await callSocket(socket.path, service.getInfo, {});
      if (type !== "CSIPlugin" || !supportedVersions.some((version) => /^v?1\./.test(version))) {
        throw new TriremeError("Invalid", `plugin ${name} is not a CSIPlugin of version 1.x`);
      }
      const driver = new Driver(name, mapKubeletPath(endpoint.replace(/^unix:\/\//, ""), kubeletDir) || socket.path);
      socket.info = await driver.call("nodeGetInfo", {});
      // Volumes can be unmounted even while no apiserver is available.
      socket.driver = driver;
      await api.announce(name, socket.info);
      await notify("");
      socket.state = "registered";
      log.info("registered CSI driver", { driver: name });
    } catch (error) {
      socket.state = "failed";
      // A registrar exits after a rejection, so other errors are only retried.
      if (hasCode(error, "Invalid")) {
        delete socket.driver;
        await notify(errorFrom(error).message);
      }
      throw error;
    }
  }

  /** Withdraws the drivers that are gone, and announces the others again to a Node that has been re-created. */
  private async announce(): Promise<void> {
    const { api } = this.options;
    const announced = api.announced();
    const sockets = [...this.sockets.values()];
    if (announced === undefined || sockets.some(({ state }) => state === "new")) return;
    for (const name of announced) if (!this.has(name)) await api.announce(name, undefined);
    for (const { driver, info, state } of sockets) {
      if (state === "registered" && !announced.includes(driver!.name)) await api.announce(driver!.name, info);
    }
  }
}
