import { once } from "node:events";
import type { ExecRequest, ExecResponse } from "@trireme/proto/trireme/api/v1/manifest";
import type { Transport } from "./transport.ts";
import type { ExecOptions } from "./types.ts";

/** Runs a command in a container and returns its exit code. */
export async function exec(transport: Transport, options: ExecOptions): Promise<number> {
  const { namespace, pod, container = "", command, stdin, stdout, stderr, ...settings } = options;
  const what = `exec in pod ${namespace}/${pod}`;
  return transport.duplex<ExecRequest, ExecResponse, number>(
    what,
    settings,
    ({ manifests }, ...rest) => manifests.exec(...rest),
    async (call) => {
      const open = { namespace, pod, container, command: [...command], stdin: stdin !== undefined, tty: false };
      call.write({ message: { $case: "open", value: open } });
      const input = async (): Promise<void> => {
        for await (const piece of stdin ?? []) {
          const message = { $case: "stdin", value: Buffer.from(piece) } as const;
          if (!call.write({ message })) await once(call, "drain");
        }
        call.end();
      };
      const inputError = new Promise<never>((_, reject) => void input().catch(reject));
      inputError.catch(() => undefined);
      const output = async (): Promise<number> => {
        for await (const { message } of call as AsyncIterable<ExecResponse>) {
          if (message?.$case === "stdout") stdout?.(message.value);
          if (message?.$case === "stderr") stderr?.(message.value);
          if (message?.$case === "exit") return message.value.code;
        }
        throw new Error(`${what}: stream ended without an exit code`);
      };
      const exitCode = output();
      exitCode.catch(() => undefined);
      return Promise.race([exitCode, inputError]);
    },
  );
}
