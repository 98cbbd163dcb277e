// What an event or a record of the audit log says beyond its kind, owner and token.
import { Fragment } from "preact";
import type { Detailed, Moded } from "../api/types";
import { Foreign } from "./text";
import { count, duration, WITHOUT_END_MS } from "./words";

/** `exclusive`, `shared`, `2 of 10 permits`. */
export function modeWords({ mode = "exclusive", permits, permitsOf }: Moded): string {
  return permits === undefined || permitsOf === undefined ? mode : `${count(permits)} of ${count(permitsOf)} permits`;
}

export function Details({ of, first = [] }: { of: Detailed; first?: (string | undefined)[] }) {
  // The reason of a release is `done` or `failed`.
  const isOfRun = of.kind === "released" && of.reason !== undefined;
  const closedFor = of.closedMs === undefined ? "" : ` for ${duration(of.closedMs)}`;
  const parts = [
    ...first,
    isOfRun ? `job ${of.reason}${closedFor}` : of.reason,
    of.to !== undefined && `to ${of.to}`,
    of.key === true && "key",
    of.mode !== undefined && modeWords(of),
    of.ttlMs !== undefined && of.ttlMs !== WITHOUT_END_MS && `for ${duration(of.ttlMs)}`,
    of.fenceEpoch !== undefined && `fence epoch ${of.fenceEpoch}`,
    of.closedMs !== undefined && !isOfRun && (of.kind === "forced" ? `waits up to ${duration(of.closedMs)} for the holder` : `closed${closedFor}`),
    of.closure !== undefined && `id ${of.closure}`,
    of.sessionId !== undefined && `session ${of.sessionId}`,
  ].filter((part): part is string => Boolean(part));
  return (
    <>
      {parts.map((part, index) => (
        <Fragment key={index}>
          {index > 0 && " · "}
          <Foreign text={part} />
        </Fragment>
      ))}
    </>
  );
}
