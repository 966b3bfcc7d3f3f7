import { expect, it } from "vitest";
import { hasFormat } from "./formats.ts";

it.each([
  ["ipv4", ["10.0.0.1", "010.0.0.1"], ["10.0.0", "10.0.0.256", "::1"]],
  ["ipv6", ["::1", "2001:db8::1"], ["10.0.0.1", "fe80::1%eth0", ":::"]],
  ["cidr", ["10.0.0.0/8", "::/0"], ["10.0.0.0", "10.0.0.0/33", "x/8"]],
  ["mac", ["01:23:45:67:89:ab", "01-23-45-67-89-ab-cd-ef", "0123.4567.89ab"], ["01:23:45", "01:23:45:67:89-ab"]],
  ["uri", ["https://example.com/a?b#c", "/path", "mailto:a@b"], ["example.com", "", "http://[::1"]],
  ["email", ["a@example.com", "Ada L <a.b@example.com>"], ["a", "a@", "@example.com"]],
  ["hostname", ["example.com", "my-host", "a1.example.org"], ["-a", "a..b", "a_b", `${"a".repeat(64)}.com`]],
  ["uuid", ["123e4567-e89b-12d3-a456-426614174000", "123E4567E89B12D3A456426614174000"], ["123e4567"]],
  ["uuid4", ["123e4567-e89b-42d3-a456-426614174000"], ["123e4567-e89b-12d3-a456-426614174000"]],
  ["isbn", ["0321751043", "978-0321751041"], ["0321751044", "978"]],
  ["creditcard", ["4111 1111 1111 1111"], ["4111 1111 1111 1112"]],
  ["ssn", ["078-05-1120"], ["078051120", "78-05-1120"]],
  ["hexcolor", ["#FFFFFF", "abc"], ["#FFFF"]],
  ["rgbcolor", ["rgb(255, 0,1)"], ["rgb(256,0,0)", "rgb(01,0,0)"]],
  ["byte", ["aGVsbG8=", "aGVs"], ["", "aGVsbG8", "a-_="]],
  ["date", ["2024-02-29"], ["2023-02-29", "2024-2-1"]],
  ["date-time", ["2024-02-29T23:59:59.5Z", "2024-01-01t00:00:00+01:00"], ["2024-01-01", "2024-01-01T24:00:00Z"]],
  ["duration", ["1h30m", "22 ns", "3 days", "0", "1.5s"], ["1", "x", ""]],
  ["k8s-short-name", ["a-1"], ["a.b", "A", "a".repeat(64)]],
  ["k8s-long-name", ["a-1.b"], ["a..b", "-a"]],
  ["password", ["anything"], []],
  ["int-or-string", ["unknown formats are ignored"], []],
])("the format %s", (format, valid, invalid) => {
  expect(valid.filter((text) => !hasFormat(format, text))).toEqual([]);
  expect(invalid.filter((text) => hasFormat(format, text))).toEqual([]);
});
