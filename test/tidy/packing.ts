import { type ESTree, Visitor, parseSync } from "rolldown/utils";
import type { RepoFile, Violation } from "./repo.ts";

/** Only the files that match one of these are parsed, since parsing all files is slow. */
const SUSPECTS = [
  /[^[]\](?::.*)? =\s+\[/,
  /\.\.\.\{/,
  /\.\.\.\[(?![^[\]]*\]\.)/,
  /void \(/,
  /(?:=>|return)\s+\((?!\{)\s*.*[)+-],\s/,
];
/** The arguments of a program may be grouped, so that a flag stays on the line of its value. */
const FLAG = /["`]--?[a-z]/i;

/** Whether an expression is an array literal of a fixed length. */
function isTuple(node: ESTree.Expression | null): boolean {
  if (node?.type === "TSAsExpression") return isTuple(node.expression);
  return node?.type === "ArrayExpression" && node.elements.every((element) => element?.type !== "SpreadElement");
}

/** Whether a result is `(a, b)` or `void (a = b)`. */
function hidesStatement(node: ESTree.Node | null): boolean {
  if (node?.type === "SequenceExpression") return true;
  return node?.type === "UnaryExpression" && node.operator === "void" && node.argument.type === "AssignmentExpression";
}

/** Reports syntax whose only effect is to fit more on a line. */
export function checkPacking({ path, text }: RepoFile): Violation[] {
  if (!SUSPECTS.some((pattern) => pattern.test(text))) return [];
  const out: Violation[] = [];
  const textOf = (node: ESTree.Span | null): string => (node === null ? "" : text.slice(node.start, node.end));
  const add = ({ start }: ESTree.Span, fix: string): void => {
    out.push({ path, rule: "packing", message: `line ${text.slice(0, start).split("\n").length}: ${fix}` });
  };
  const checkList = (list: ESTree.Span, items: readonly (ESTree.Node | null)[]): void => {
    const group = items.find((item) => item?.type === "SpreadElement" && item.argument.type === "ArrayExpression");
    if (group && !FLAG.test(textOf(list))) add(group, "list the items without `...[]`");
  };
  const checkSpread = ({ argument }: { argument: ESTree.Expression }): void => {
    if (argument.type === "ObjectExpression") add(argument, "list the properties without `...{}`");
  };
  const visitor = new Visitor({
    VariableDeclarator({ id, init }) {
      if (id.type === "ArrayPattern" && isTuple(init)) add(id, "declare each variable in its own statement");
    },
    AssignmentExpression({ left, right }) {
      if (left.type !== "ArrayPattern" || right.type !== "ArrayExpression" || !isTuple(right)) return;
      const isSwap = left.elements.some((target, index) =>
        right.elements.slice(index + 1).some((value) => textOf(value).includes(textOf(target))),
      );
      if (!isSwap) add(left, "assign each variable in its own statement");
    },
    ArrayExpression: (node) => checkList(node, node.elements),
    CallExpression: (node) => checkList(node, node.arguments),
    SpreadElement: checkSpread,
    JSXSpreadAttribute: checkSpread,
    ArrowFunctionExpression({ body }) {
      if (hidesStatement(body)) add(body, "write the function as a block of statements");
    },
    ReturnStatement(node) {
      if (hidesStatement(node.argument)) add(node, "move the side effect before `return`");
    },
  });
  visitor.visit(parseSync(path, text, { preserveParens: false }).program);
  return out;
}
