import { inLinearTime } from "@trireme/fixtures";
import { describe, expect, it } from "vitest";
import { DOUBLE, DYN, INT, STRING, type Type, listOf, mapOf } from "./check/types.ts";
import { compile, evaluate, functionsWith } from "./program.ts";

const object = (fields: Record<string, Type>): Type => ({
  kind: "object",
  name: "object",
  field: (name) => (Object.hasOwn(fields, name) ? { key: name, type: fields[name]! } : undefined),
});

const SELF = object({
  a: INT,
  b: INT,
  missing: STRING,
  ratio: DOUBLE,
  name: STRING,
  list: listOf(INT),
  names: listOf(STRING),
  map: mapOf(STRING, STRING),
  any: DYN,
  other: DYN,
  nested: object({ x: INT }),
});
const VALUE = {
  a: 1,
  b: 2,
  ratio: 2,
  name: "ünï😀",
  list: [3, 1, 2],
  names: ["a", "b"],
  map: { k: "v", toString: "x" },
  any: "50%",
  other: 5,
};
const environment = { variables: new Map([["self", SELF]]), functions: functionsWith([]) };

function run(source: string, budget = 1_000_000): unknown {
  const program = compile(source, environment);
  if (typeof program === "string") throw new Error(program);
  const result = evaluate(program, new Map([["self", VALUE]]), budget);
  return "error" in result ? result.error : result.value;
}

describe("expressions that are true", () => {
  it.each(
    `
    1 + 2 * 3 == 7 && (1 + 2) * 3 == 9 && -7 / 2 == -3 && -7 % 3 == -1
    1.5 + 1.5 == 3.0 && dyn(1) == 1.0 && dyn(1u) == 1 && 1.0 < 2 && 2u < 3 && 0x1F == 31 && 1e3 == 1000.0
    'a' + "b" == 'ab' && r'\\d' == '\\\\d' && '\\u00e9\\x41\\101' == 'éAA' && b'\\xff' != b'a'
    '''a"b''' == 'a"b' && "tab\\t" == 'tab\t'
    true ? true : 1 / 0 == 1
    {'c': {}}.c[?'missing'].orValue('default') == 'default'
    [][?0].orValue(1) == 1 && {}[?'a'][?'b'].orValue([]) == []
    [].all(x, x == x && [x] == x && {x: x} == {x: [x]}) && [{}, {}].size() == 2
    false || !false && !(1 > 2)
    1 / 0 == 1 || true
    !(false && 1 / 0 == 1)
    2 in [1, 2] && !('x' in self.map) && 'k' in self.map && !('valueOf' in self.map)
    [1, 2] + [3] == [1, 2, 3] && {'a': 1, 'b': 2} == {'b': 2, 'a': 1}
    self.a == 1 && self.ratio / 4.0 == 0.5 && self.list[0] == 3 && self.map.k == 'v' && self.map['toString'] == 'x'
    has(self.a) && !has(self.missing) && !has(self.nested) && has(self.map.k) && !has(self.map.z)
    size(self.name) == 4 && self.list.size() == 3 && size(self.map) == 2
    type(self.any) == string && type(self.other) == int && type(1.0) == double && type([]) == list
    type(self.any) == int ? self.any < 5 : double(self.any.replace('%', '')) / 100.0 == 0.5
    self.list.all(x, x > 0) && self.list.exists(x, x == 2) && self.list.exists_one(x, x > 2)
    self.list.map(x, x * 2) == [6, 2, 4] && self.list.filter(x, x > 1) == [3, 2] && self.list.map(x, x > 1, -x) == [-3, -2]
    self.map.all(k, self.map[k] != '') && self.map.exists(k, v, v == 'v') && self.list.all(i, x, i < 3)
    self.list.transformList(i, x, i + x) == [3, 2, 4] && self.list.transformMap(i, x, x > 1, x) == {0: 3, 2: 2}
    self.map.transformMapEntry(k, v, {v: k}) == {'v': 'k', 'x': 'toString'}
    [1, 0].exists(x, 1 / x == 1) && ![0, 1].all(x, 1 / x == 2)
    self.?missing.orValue('none') == 'none' && self.?a.value() == 1 && !self.?nested.x.hasValue()
    self.list[?5] == optional.none() && self.list[?0].orValue(0) == 3 && self.map[?'k'].hasValue()
    [1, ?optional.none(), ?optional.of(2)] == [1, 2] && {?'a': self.?missing} == {}
    self.?a.optMap(x, x + 1) == optional.of(2) && optional.none().or(optional.of(1)).value() == 1
    optional.ofNonZeroValue('') == optional.none() && optional.ofNonZeroValue(0u) == optional.none()
    optional.unwrap([self.?name, self.?missing]) == [self.name] && [self.?missing].unwrapOpt() == []
    self.?name.orValue(self.missing) == self.name && self.?name.or(optional.of(self.missing)).hasValue()
    self.list.exists_one(i, x, i == 0 && x == 3)
    '%x %X %b'.format(['é', b'\\x0a', true]) == 'c3a9 0A 1'
    '😀b😀b'.indexOf('b', 2) == 3 && '😀b😀b'.lastIndexOf('b', 3) == 3
    ip('0.0.0.0').isUnspecified() && ip('::').isUnspecified() && !ip('0.0.0.1').isUnspecified() && ip('0.0.0.1').isGlobalUnicast()
    'Hello'.lowerAscii() == 'hello' && 'é'.upperAscii() == 'é' && ' a '.trim() == 'a' && 'abc'.charAt(1) == 'b'
    'abcabc'.indexOf('c') == 2 && 'abcabc'.lastIndexOf('c') == 5 && 'abcabc'.indexOf('c', 3) == 5 && 'é😀x'.indexOf('x') == 2
    'a,b,c'.split(',') == ['a', 'b', 'c'] && 'a,b,c'.split(',', 2) == ['a', 'b,c'] && ['a', 'b'].join('-') == 'a-b'
    'aaa'.replace('a', 'b', 2) == 'bba' && 'ab'.replace('', '-') == '-a-b-' && '😀bc'.substring(1, 2) == 'b'
    '%s is %d or %.2f, %x'.format(['x', 3, 1.5, 255]) == 'x is 3 or 1.50, ff' && '%s'.format([[dyn(1), 'a']]) == '[1, a]'
    'abc'.matches('^[a-c]+$') && 'abc 123'.find('[0-9]+') == '123' && '1 2 3'.findAll('[0-9]', 2) == ['1', '2']
    [1, 2].isSorted() && [1, 2].sum() == 3 && [1.5].sum() == 1.5 && [3, 1].min() == 1 && ['a', 'b'].max() == 'b'
    [1, 2, 1].indexOf(1) == 0 && [1, 2, 1].lastIndexOf(1) == 2 && [1, 2].includes(2)
    [3, 1, 2].sort() == [1, 2, 3] && ['bb', 'a'].sortBy(x, size(x)) == ['a', 'bb'] && [1, 2].reverse() == [2, 1]
    [1, 1, 2].distinct() == [1, 2] && [[1], [2]].flatten() == [1, 2] && lists.range(3) == [0, 1, 2] && [1, 2, 3].slice(1, 2) == [2]
    sets.contains([1, 2], [2]) && sets.equivalent([1, 1], [1]) && !sets.intersects([1], [2])
    url('https://[::1]:80/p?k=a&k=b').getQuery() == {'k': ['a', 'b']} && url('https://x:80/').getPort() == '80' && !isURL('x')
    url('/?a=%ff&b=%C3%A9+%2B=').getQuery() == {'a': ['\\ufffd'], 'b': ['é +=']}
    'a😀'.charAt(1) == '😀' && 'a😀'.charAt(2) == ''
    ip('::1').family() == 6 && ip('127.0.0.1').isLoopback() && !isIP('1.2.3.04') && !isIP('::ffff:1.2.3.4')
    cidr('10.0.0.0/8').containsIP('10.1.2.3') && !cidr('10.0.0.0/16').containsCIDR('10.0.0.0/8') && cidr('10.1.2.3/8').masked() == cidr('10.0.0.0/8')
    ip('2001:DB8::1') == ip('2001:db8:0::1') && !ip.isCanonical('2001:DB8::1') && string(ip('2001:DB8::1')) == '2001:db8::1'
    semver('1.2.3-rc.1').isLessThan(semver('1.2.3')) && semver('v1.2', true).compareTo(semver('1.2.0')) == 0 && !isSemver('1.2')
    semver('1.0.0-alpha.2').isLessThan(semver('1.0.0-alpha.10')) && semver('1.2.3').minor() == 2
    timestamp('2024-02-29T12:00:00Z') + duration('24h') == timestamp('2024-03-01T12:00:00Z')
    timestamp('2024-01-01T00:30:00+01:00').getFullYear() == 2023 && timestamp('2024-07-01T00:00:00Z').getHours('Europe/Vienna') == 2
    duration('1h30m').getMinutes() == 90 && string(duration('1.5s')) == '1.5s' && duration('1m') > duration('59s')
    int('42') == 42 && string(1.5) == '1.5' && uint(3) == 3u && bytes('é').size() == 2 && int(2.9) == 2 && bool('true')
    'a' < 'b' && 'Z' < 'a' && '\\uffff' < '😀' && [1, 2].exists(x, dyn(x) == 1.0)
    !(double('NaN') <= 1.0) && dyn(9007199254740993) == 9007199254740992.0
    self.names.all(n, self.names.exists_one(m, m == n)) // comment
  `
      .trim()
      .split("\n")
      .map((line) => line.trim()),
  )("%s", (source) => {
    expect(run(source)).toBe(true);
  });
});

it.each([
  ["self.missing", "no such key: missing"],
  ["self.list[5]", "index out of bounds: 5"],
  ["self.map['z']", "no such key: z"],
  ["1 / (self.a - 1)", "division by zero"],
  ["9223372036854775807 + 1", "integer overflow"],
  ["self.any + 1 == 2", "no such overload: _+_(string, int)"],
  ["int('x')", "type conversion error from 'string' to 'int': \"x\""],
  ["duration(self.map.k)", "type conversion error from 'string' to 'duration': \"v\""],
  ["{'a': 1, 'a': 2}", "Failed with repeated key: a"],
  ["optional.none().value()", "optional.none() dereference"],
  ["'a'.matches(self.name + '(')", "error parsing regexp: missing closing ): `ünï😀(`"],
])("evaluating %s fails", (source, error) => {
  expect(run(source)).toBe(error);
});

it.each([
  ["self.x > 0", "ERROR: <input>:1:5: undefined field 'x'\n | self.x > 0\n | ....^"],
  ["selfish", "ERROR: <input>:1:1: undeclared reference to 'selfish' (in container '')\n | selfish\n | ^"],
  ["self.a == 'a'", "found no matching overload for '_==_' applied to '(int, string)'"],
  ["self.name.foo()", "undeclared reference to 'foo' (in container '')"],
  ["self.name.startsWith(1)", "found no matching overload for 'startsWith' applied to 'string.(int)'"],
  ["optional.none() == 1", "found no matching overload for '_==_' applied to '(optional_type(dyn), int)'"],
  ["[1, 'a']", "expected type 'int' but found 'string'"],
  [
    "self.a.all(x, true)",
    "expression of type 'int' cannot be range of a comprehension (must be list, map, or dynamic)",
  ],
  ["self.list.all(x, x)", "expected type 'bool' but found 'int'"],
  ["has(self)", "invalid argument to has() macro"],
  ["1 +", "Syntax error: unexpected '<EOF>'"],
  ["'abc", "Syntax error: token recognition error at: ''abc'"],
  ["self.a ==\n  self.z", "ERROR: <input>:2:7: undefined field 'z'\n |   self.z\n | ......^"],
  ["(".repeat(1000), "expression recursion limit exceeded: 250"],
  [`1${" + 1".repeat(10_000)}`, "expression has too many chained operators"],
  ["if", "reserved identifier: if"],
  ["duration('1x') > self.a", "invalid duration argument"],
  ["timestamp('2024-02-30T00:00:00Z')", "invalid timestamp argument"],
  ["self.name.matches('(')", "invalid matches argument"],
  ["other.x.y()", "undeclared reference to 'other'"],
])("compiling %j fails", (source, error) => {
  expect(compile(source, environment)).toContain(error);
});

it.each([
  ["chains of operators", `${"(".repeat(100)}1${`${"+1".repeat(200)})`.repeat(100)}`, "recursion limit"],
  ["chains of fields", `${"(".repeat(100)}self.any${`${".a".repeat(200)})`.repeat(100)}`, "recursion limit"],
  ["types that double", `[1]${".map(x, {x: x})".repeat(40)} == 1`, "too complex"],
  ["types that grow", `[1]${".map(x, [[x]])".repeat(200)} == 1`, "too complex"],
])("rejects nested %s", (_, source, error) => {
  expect(compile(source, environment)).toContain(error);
});

it("flattens a deep list in linear time", () => {
  const deep = `[dyn(lists.range(300000))]${".map(x, dyn([[[[[x]]]]]))".repeat(200)}`;
  expect(inLinearTime(() => run(`${deep}.flatten(9999).size()`))).toBe(300_000n);
});

describe("the budget", () => {
  const BUDGET = 1_000_000;
  const list = Array.from({ length: 2000 }, (_, index) => index);
  const variables = new Map<string, unknown>([["self", { list, name: "a".repeat(100_000) }]]);

  it.each([
    ["nested loops", "self.list.all(x, self.list.all(y, self.list.all(z, x + y + z >= 0)))"],
    ["exponential texts", `${"['a', 'b'].all(a, ".repeat(20)}a == a${")".repeat(20)}`],
    ["growing texts", `self.list.map(x, self.name + self.name).join('').size() > 0`],
    ["replacements", "self.name.replace('', self.name).size() > 0"],
    ["patterns", "self.list.all(x, !self.name.matches('^(a+)+$' + string(x)))"],
    ["searches", "self.name.findAll('a*?b?').size() + self.name.findAll('(a|a)*?$').size() < 0"],
    ["quadratic equality", "self.list.all(x, self.list.map(y, y) == self.list)"],
    ["errors", "self.list.all(x, self.list.all(y, self.list[9999] == x))"],
    ["ranges", "lists.range(1000000000).size() > 0"],
    [
      "products of lists",
      "sets.contains(self.list, self.list.map(x, x + 5000)) && self.list.all(x, self.list.distinct().size() > 0)",
    ],
    ["map sizes", "self.list.transformMap(i, x, x).all(k, self.list.transformMap(i, x, x).size() > 0)"],
  ])("ends evaluations with %s", (_, source) => {
    const program = compile(source, environment);
    if (typeof program === "string") throw new Error(program);
    const result = inLinearTime(() => evaluate(program, variables, BUDGET));
    expect(result).toMatchObject({ isExhausted: true, error: "operation cancelled: actual cost limit exceeded" });
  });

  it("suffices for a pattern that backtracks in other engines", () => {
    expect(run("!('a'.replace('a', 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaa') + '!').matches('^(a+)+$')", 1000)).toBe(true);
  });
});

describe("the estimated cost", () => {
  const costOf = (source: string): number => {
    const text = (maxSize: number): Type => ({ kind: "string", maxSize });
    const self = object({ short: text(10), texts: listOf(text(10), 100), all: listOf(STRING) });
    const program = compile(source, { ...environment, variables: new Map([["self", self]]) });
    if (typeof program === "string") throw new Error(program);
    return program.maxCost;
  };

  it.each([
    // Expected costs follow cel-go: 1 per variable or field access, 0.1 per character, plus per-iteration overhead.
    ["self.short == 'abcde'", 3],
    ["self.short.size() > 0", 4],
    ["self.texts.all(x, x.startsWith('a'))", 2 + 100 * (3 + 2) + 1],
    ["self.short.matches('^[a-z]+$')", 2 + 2 * 2],
    ["self.texts.exists(x, self.texts.exists(y, x == y))", 2 + 100 * (4 + 2 + 100 * (4 + 3) + 1) + 1],
    ["self.all.all(x, x != '')", Infinity],
  ])("of %s is %d", (source, cost) => {
    expect(costOf(source)).toBe(cost);
  });
});
