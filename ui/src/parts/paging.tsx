// A list that is shown one page at a time. The URL says after which item the page begins.
import { PAGE } from "../state/pages";

/** The path for the page after `after`; the first page if that is empty. */
export function pagePath(path: string, after: string, filter: Record<string, string> = {}): string {
  return `${path}?${new URLSearchParams({ ...filter, limit: String(PAGE), ...(after ? { after } : {}) })}`;
}

interface PageLinksProps {
  /** The URL of the first page. */
  first: string;
  after: string;
  next: string | number | undefined;
}

export function PageLinks({ first, after, next }: PageLinksProps) {
  return (
    <>
      {after && <a href={first}>First page</a>}
      {next !== undefined && <a href={`${first}${first.includes("?") ? "&" : "?"}after=${encodeURIComponent(next)}`}>Next page</a>}
    </>
  );
}
