import { readFileSync } from "node:fs";
import { replaceFile } from "@trireme/system";
import type { PolicyState } from "./selection.ts";

/** The inputs of the rules other than pods, whose addresses may have changed by the time of a reboot. */
export type ClusterPolicies = Omit<PolicyState, "local" | "peers">;

/** Persists the last known policies, so that pods can start under them while no apiserver is reachable. */
export class SavedPolicies {
  private readonly path: string;
  private text = "";
  current: ClusterPolicies | undefined;

  constructor(path: string) {
    this.path = path;
    try {
      this.text = readFileSync(path, "utf8");
      this.current = JSON.parse(this.text) as ClusterPolicies;
    } catch {
      // A new node has no file yet. Assume that any namespace may have policies.
    }
  }

  mayHavePolicies(namespace: string): boolean {
    return this.current?.policies.some(({ metadata }) => metadata.namespace === namespace) ?? true;
  }

  async save(state: ClusterPolicies): Promise<void> {
    const needed = state.policies.length > 0 ? state : { ...state, namespaces: [] };
    const text = JSON.stringify(needed);
    if (text === this.text) return;
    await replaceFile(this.path, text);
    this.text = text;
    this.current = needed;
  }
}
