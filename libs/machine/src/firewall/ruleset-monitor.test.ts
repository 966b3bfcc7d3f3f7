import { expect, it } from "vitest";
import { Transaction, isDamaged } from "./ruleset-monitor.ts";

const EMPTIED = ["delete rule ip own c handle 2"];
const DELETED = [...EMPTIED, "delete chain ip own c", "delete table ip own"];
const CREATED = ["add table ip own", "add chain ip own c", "add rule ip own c accept"];

it.each([
  ["its deletion", DELETED, true],
  ["a flush of its rules", EMPTIED, true],
  ["a saved ruleset", [...DELETED, "add table inet filter", ...CREATED], true],
  ["its replacement", [...DELETED, ...CREATED], false],
  ["new rules in a chain", [...EMPTIED, "add rule ip own c drop"], false],
  ["the removal of a chain", [...EMPTIED, "delete chain ip own c"], false],
  ["the removal of an element", ["delete element ip own s { 192.0.2.1 }"], false],
  ["the deletion of another table", ["delete table ip own-too"], false],
])("detects whether a table is damaged by %s", (_, lines, expected) => {
  const transaction = new Transaction();
  for (const line of lines) transaction.add(line);
  expect(isDamaged(transaction, "ip own")).toBe(expected);
});
