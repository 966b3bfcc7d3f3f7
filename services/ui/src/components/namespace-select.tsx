import { useScope } from "../api/access.ts";
import { Select } from "./page.tsx";

/** Undefined stands for all namespaces. Shows nothing to a user with only one. */
export function NamespaceSelect({
  value,
  onChange,
}: {
  value: string | undefined;
  onChange: (value: string | undefined) => void;
}) {
  const { namespaces } = useScope();
  const options = [["", "All namespaces"] as const, ...namespaces.map((name) => [name, name] as const)];
  return (
    namespaces.length > 1 && (
      <Select
        label="Namespace"
        value={value ?? ""}
        onChange={(name) => onChange(name || undefined)}
        options={options}
      />
    )
  );
}
