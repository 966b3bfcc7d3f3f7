/** An entry of the table in annotations.ts. */
import type * as kinds from "./kinds.ts";

export type Kind = keyof typeof kinds | "workload" | "any kind";

/** `client` is `tri` or the web interface. `node` on a PersistentVolume permits the write to the volume's node. */
export type Writer = "user" | "client" | "apiserver" | "controller" | "node";

export type Format =
  | "boolean"
  | "integer"
  | "quantity"
  | "time"
  | "name"
  | "checksum"
  | "list"
  | "lines"
  | "JSON"
  | "text";

export interface Rules {
  /** By default, the history records a change of the value. An undo neither compares nor reverts an omitted key. */
  readonly history?: "omits";
  /** An undo neither compares nor restores a key that it `ignores`. It `drops` a key when it recreates an object. */
  readonly undo?: "ignores" | "drops";
  /** By default, a copy's Namespace, claims and volumes lack the key, and its other objects keep it. */
  readonly clone?: "keeps" | "drops" | "keeps if published" | "keeps if shared" | "keeps if allowed";
}

export interface OwnKey extends Rules {
  readonly field: "annotations" | "labels";
  /** A prefix if it ends in a slash. */
  readonly key: string;
  readonly kinds: readonly Kind[];
  readonly writers: readonly Writer[];
  readonly format: Format;
}
