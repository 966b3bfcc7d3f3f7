import type { Pod, Resource } from "@trireme/api";
import { PODS_WITH_ADDRESS, addressView } from "@trireme/extensions";
import { StoredObject } from "../request/stored-object.ts";
import { type User, nodeOf } from "../request/user.ts";

/** Transforms the objects that a caller reads. */
export type View = (state: StoredObject) => StoredObject;

const views = new WeakMap<StoredObject, StoredObject>();

/** Reduces a pod to its address fields. Cached, since every node reads the same pods. */
export const addressesOnly: View = (state) => {
  let view = views.get(state);
  if (view === undefined) {
    view = new StoredObject(state.path, addressView(state.object as Pod), state.revision);
    views.set(state, view);
  }
  return view;
};

/** Returns the view for a list or watch, or undefined if the caller may read whole objects. */
export function viewFor(
  user: User,
  { group, resource }: Resource,
  fieldSelector: string | undefined,
): View | undefined {
  const isPods = group === "" && resource === "pods";
  return isPods && fieldSelector === PODS_WITH_ADDRESS && nodeOf(user) !== undefined ? addressesOnly : undefined;
}

/** Returns the part of a single object that the caller may read. */
export function visibleTo(user: User, { group, resource }: Resource, state: StoredObject): StoredObject {
  const node = group === "" && resource === "pods" ? nodeOf(user) : undefined;
  return node === undefined || (state.object as Pod).spec.nodeName === node ? state : addressesOnly(state);
}
