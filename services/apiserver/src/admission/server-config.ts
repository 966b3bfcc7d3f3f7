/** Cluster settings whose values are configuration files of Kubernetes' apiserver. */
import { type ConfigMap, type FieldError, Problems } from "@trireme/api";
import { readAuditPolicy, readAuthenticationConfig } from "@trireme/api-machinery";
import { TriremeError } from "@trireme/base";
import type { ClusterSettings } from "@trireme/contracts";
import { readDocuments } from "../yaml/read-documents.ts";

const READERS = { "audit.policy": readAuditPolicy, "authentication.config": readAuthenticationConfig } as const;

type FileKey = keyof typeof READERS;
type FileOf<K extends FileKey> = ReturnType<(typeof READERS)[K]>;

/** Validates the files that have changed. */
export function validateServerConfig(next: ConfigMap, old: ConfigMap | undefined): FieldError[] {
  return (Object.keys(READERS) as FileKey[]).flatMap((key) => {
    const text = next.data?.[key] ?? "";
    const problems = new Problems();
    if (text !== old?.data?.[key]) readFile(key, text, problems);
    return problems.list.map((error) => ({ ...error, field: `data[${key}].${error.field}` }));
  });
}

/**
 * Returns a getter for the current file, which is parsed once per change. It returns undefined if the setting is empty,
 * or invalid because a newer release has written it.
 */
export function followServerConfig<K extends FileKey>(
  key: K,
  settings: () => ClusterSettings,
  onInvalid: (key: K, errors: readonly FieldError[]) => void,
): () => FileOf<K> | undefined {
  let parsed: { readonly text: string; readonly file: FileOf<K> | undefined } | undefined;
  return () => {
    const text = settings()[key];
    if (parsed?.text !== text) {
      const problems = new Problems();
      parsed = { text, file: readFile(key, text, problems) };
      if (problems.list.length > 0) onInvalid(key, problems.list);
    }
    return parsed.file;
  };
}

function readFile<K extends FileKey>(key: K, text: string, problems: Problems): FileOf<K> | undefined {
  if (text === "") return undefined;
  try {
    const [document, ...others] = readDocuments(text);
    if (others.length > 0) problems.forbidden("document", "must be a single YAML document");
    for (const repeated of document?.repeated ?? []) problems.forbidden("document", repeated);
    return READERS[key](document?.value ?? null, problems) as FileOf<K>;
  } catch (thrown) {
    if (!(thrown instanceof TriremeError)) throw thrown;
    problems.forbidden("document", thrown.message);
    return undefined;
  }
}
