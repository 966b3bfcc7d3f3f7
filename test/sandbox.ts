/** Setup of unit tests: a file that opens a socket or starts a process fails, even if its code catches the error. */
import childProcess from "node:child_process";
import dgram from "node:dgram";
import { syncBuiltinESMExports } from "node:module";
import net from "node:net";
import { afterAll } from "vitest";

let refused: Error | undefined;

function refuse(owner: object, ...methods: string[]): void {
  for (const method of methods) {
    Reflect.set(owner, method, () => {
      throw (refused = new Error(`a unit test may not call ${method}; rename the file to NAME.component.test.ts`));
    });
  }
}

refuse(net.Server.prototype, "listen");
refuse(net.Socket.prototype, "connect");
refuse(dgram.Socket.prototype, "bind");
refuse(childProcess.ChildProcess.prototype, "spawn");
refuse(childProcess, "spawnSync", "execSync", "execFileSync");
syncBuiltinESMExports();

afterAll(() => {
  if (refused !== undefined) throw refused;
});
