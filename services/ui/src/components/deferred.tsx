/** Components with large libraries. Each is loaded when a page first shows it. */
import { type ComponentType, type ReactNode, Suspense, lazy } from "react";
import { Loading } from "./page.tsx";

export function deferred<P extends object>(
  load: () => Promise<ComponentType<P>>,
  fallback: ReactNode = <Loading />,
): (props: P) => ReactNode {
  const Component = lazy(async () => ({ default: await load() })) as unknown as ComponentType<P>;
  return (props) => (
    <Suspense fallback={fallback}>
      <Component {...props} />
    </Suspense>
  );
}

export const Diff = deferred(async () => (await import("./code-mirror.tsx")).Diff);
export const Chart = deferred(async () => (await import("./chart.tsx")).Chart);
export const Terminal = deferred(async () => (await import("./terminal.tsx")).Terminal);
export const ObjectEditor = deferred(async () => (await import("./object-editor.tsx")).ObjectEditor);
