// Keeps an error in one part of the page from stopping the other parts.
import type { ComponentChildren } from "preact";
import { useErrorBoundary, useLayoutEffect } from "preact/hooks";
import { route } from "../state/route";

export function Contained({ children }: { children: ComponentChildren }) {
  const [error, reset] = useErrorBoundary((caught) => console.error(caught)) as [unknown, () => void];
  const at = route.value;
  useLayoutEffect(() => {
    if (error) reset();
  }, [at]);
  if (!error) return <>{children}</>;
  return (
    <p class="note bad broken" role="alert">
      This part of the page has failed: {error instanceof Error ? error.message : String(error)}. The other views still work.{" "}
      <button type="button" onClick={reset}>
        Try again
      </button>
    </p>
  );
}
