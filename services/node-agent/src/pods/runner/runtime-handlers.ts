import { RUNTIMECLASSES, type RuntimeClass } from "@trireme/api";
import { TriremeError, hasCode } from "@trireme/base";
import type { ApiClient } from "@trireme/client";

/** Returns the runtime handler of a RuntimeClass. */
export type RuntimeHandlers = (runtimeClassName: string) => Promise<string>;

/** Looks up runtime handlers in the API. A missing RuntimeClass causes the same error as in kubelet. */
export function runtimeHandlers(client: ApiClient): RuntimeHandlers {
  return async (name) => {
    try {
      return (await client.resource<RuntimeClass>(RUNTIMECLASSES).get(name)).handler;
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound")) throw thrown;
      throw new TriremeError("NotFound", `RuntimeClass "${name}" not found`, { cause: thrown });
    }
  };
}
