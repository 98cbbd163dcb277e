// Shows the kind of an event as a coloured label.
const LEVELS: Record<string, string> = {
  granted: "good",
  opened: "good",
  closed: "warn",
  expired: "warn",
  abandoned: "warn",
  dropped: "warn",
  timed_out: "warn",
  forced: "bad",
  denied: "bad",
  gap: "bad",
};

export function Kind({ kind }: { kind: string }) {
  return <span class={`kind ${LEVELS[kind] ?? ""}`}>{kind.replaceAll("_", " ")}</span>;
}
