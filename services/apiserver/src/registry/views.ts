import type { KubeObject, Pod, Resource } from "@trireme/api";
import { PODS_WITH_ADDRESS, addressView, otherNodesSelector, peerView } from "@trireme/contracts";
import { type StoredEvent, StoredObject } from "../request/stored-object.ts";
import { type User, nodeNameOfUser } from "../request/user.ts";
import { sameObject } from "./equality.ts";

/** Transforms the objects that a caller reads. */
export type View = (state: StoredObject) => StoredObject;

/** Returns a view that is computed once per version of an object, since every node reads the same objects. */
function viewOf<T extends KubeObject>(reduce: (object: T) => T): View {
  const views = new WeakMap<StoredObject, StoredObject>();
  return (state) => {
    let view = views.get(state);
    if (view === undefined) {
      view = new StoredObject(state.path, reduce(state.object as T), state.revision);
      views.set(state, view);
    }
    return view;
  };
}

/** Reduces a pod to its address fields. */
export const addressesOnly = viewOf(addressView);

/** Reduces a Node to the fields that other nodes read. */
export const peerOnly = viewOf(peerView);

/** Whether an event changes nothing in a view but the resourceVersion. */
export function isUnchangedIn(view: View, { current, previous }: StoredEvent): boolean {
  return current !== undefined && previous !== undefined && sameObject(view(previous).object, view(current).object);
}

/** Returns the view for a list or watch, or undefined if the caller may read whole objects. */
export function viewFor(
  user: User,
  { group, resource }: Resource,
  fieldSelector: string | undefined,
): View | undefined {
  const node = nodeNameOfUser(user);
  if (group !== "" || node === undefined) return undefined;
  if (resource === "pods" && fieldSelector === PODS_WITH_ADDRESS) return addressesOnly;
  return resource === "nodes" && fieldSelector === otherNodesSelector(node) ? peerOnly : undefined;
}

/** Returns the part of a single object that the caller may read. */
export function visibleTo(user: User, { group, resource }: Resource, state: StoredObject): StoredObject {
  const node = group === "" && resource === "pods" ? nodeNameOfUser(user) : undefined;
  return node === undefined || (state.object as Pod).spec.nodeName === node ? state : addressesOnly(state);
}
