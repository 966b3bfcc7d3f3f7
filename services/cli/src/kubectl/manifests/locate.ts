import { type Node, isMap, isNode, isScalar, isSeq } from "yaml";

/**
 * Returns the token that a Kubernetes field path such as `spec.ports[0].name` or `data[a.b]` refers to: a scalar value,
 * or else the key. If the field is absent, returns the key of its closest parent.
 */
export function findField(node: Node, path: string, part: "key" | "value", key?: Node): Node {
  if (path === "" && part === "value" && isScalar(node) && node.value !== null) return node;
  const children = childrenOf(node);
  // Keys may contain dots, so the path cannot be split without the document. The longest key wins.
  for (const child of children.toSorted((a, b) => b.name.length - a.name.length)) {
    const step = [child.name, `.${child.name}`, `[${child.name}]`].find(
      (prefix) => path.startsWith(prefix) && /^(?:$|[.[])/.test(path.slice(prefix.length)),
    );
    if (step !== undefined) return findField(child.value, path.slice(step.length), part, child.key);
  }
  return key ?? children[0]?.key ?? node;
}

function childrenOf(node: Node): { name: string; key?: Node; value: Node }[] {
  if (isSeq(node)) return node.items.flatMap((value, i) => (isNode(value) ? [{ name: String(i), value }] : []));
  if (!isMap(node)) return [];
  return node.items.flatMap(({ key, value }) =>
    isScalar(key) ? [{ name: String(key.value), key, value: isNode(value) ? value : key }] : [],
  );
}
