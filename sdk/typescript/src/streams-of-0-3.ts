// For programs of 0.3.0, whose functions keep their lock by a returned stream. This only observes the stream.

import { Socket } from "node:net";
import { type Duplex, finished, isReadable } from "node:stream";
import { ReadableStream, WritableStream } from "node:stream/web";
import { setImmediate } from "node:timers/promises";
import { messageOf, warn } from "./errors.js";
import type { Holding } from "./holding.js";
import { keepAlive } from "./timers.js";
import { hasMethods, warnOnce } from "./unfinished.js";

/** Node's functions take web streams too, which have only `locked`. */
type Stream = Duplex & { readonly locked?: boolean; readonly bytesWritten?: number };

const holds = new Map<Holding, (onlyIfUnused?: boolean) => Promise<void> | undefined>();

/** Keeps a lock until its stream has ended, or nobody has used the stream for a TTL. Returns whether it is a stream. */
export function holdForStream(holding: Holding, stream: unknown, closeMs: number): boolean {
  if (!isOpen(stream) || isShared(stream)) return false;
  const { resource, ttlMs } = holding.names;
  warnOnce(`keeping the lock on ${resource} for a returned stream is deprecated: await the stream in the function`);
  let [written, wasUsed, leaving] = [stream.bytesWritten, false, undefined as Promise<void> | undefined];
  const isInUse = () => {
    const isWritten = stream.writableEnded || stream.writableLength > 0 || stream.bytesWritten !== written;
    const isBusy = stream.locked ?? (isWritten || hasReader(stream) || hasSource(stream));
    [written, wasUsed] = [stream.bytesWritten, wasUsed || isBusy || stream.readableDidRead];
    return isBusy;
  };
  const leave = async (failure?: unknown) => {
    stopWatching();
    // After a failure or a loss a write may still run, and a release would skip the lock-delay.
    let lost = holding.isEndedInTime ? undefined : holding.error();
    if (failure) holding.letExpire(messageOf(failure));
    else lost ??= await keepAlive(holding.leave(closeMs));
    if (lost) warn(lost.message);
    if (holds.delete(holding) && holds.size === 0) process.off("beforeExit", endAll);
  };
  const stopWatching = finished(stream, (error) => {
    // Node reports no error for a stream that is destroyed during its `final()`.
    const failure = error ?? (stream.destroyed && stream.writableFinished === false && "the stream was destroyed");
    leaving ??= leave((isInUse() || wasUsed || "locked" in stream) && failure);
  });
  const end = (onlyIfUnused = false) => {
    if (!onlyIfUnused || !(isInUse() || wasUsed)) leaving ??= leave();
    return leaving;
  };
  isInUse();
  if (holds.set(holding, end).size === 1) process.on("beforeExit", endAll);
  void holding.afterIdle(ttlMs, isInUse).then(() => end());
  return true;
}

/** Releases the lock of a job's last run, unless the program has begun to use its stream and hasn't finished. */
export async function endUnusedStream(holding: Holding | undefined): Promise<void> {
  if (!holding || !holds.has(holding)) return;
  // The program may have seen the stream's end before `finished` reports it.
  await setImmediate();
  await holds.get(holding)?.(true);
}

/** Nobody can use a stream once the event loop is empty. */
function endAll(): void {
  for (const end of holds.values()) void end();
}

function isOpen(value: unknown): value is Stream {
  if (value instanceof ReadableStream) return isReadable(value as never);
  // The package readable-stream has classes of its own.
  if (!hasMethods(value, "pipe", "listenerCount", "destroy")) return value instanceof WritableStream;
  const { destroyed, readableEnded, writableEnded, writableFinished } = value as Stream;
  // A body such as `() => response.end(text)` has left only bytes for a socket.
  const sides = [readableEnded, "statusCode" in (value as Stream) ? writableEnded : writableFinished];
  return !destroyed && (sides.includes(false) || !sides.includes(true));
}

/** Recognizes what outlives any function: a connection, the process's output, or a logger, which has only a reader. */
function isShared(stream: Stream): boolean {
  const isOutput = Object.is(stream, process.stdout) || Object.is(stream, process.stderr);
  return isOutput || (stream.writable && hasReader(stream) && !hasSource(stream)) || stream instanceof Socket;
}

function hasReader(stream: Stream): boolean {
  return stream.readableFlowing || stream.listenerCount("data") + stream.listenerCount("readable") > 0;
}

/** `pipe` and `pipeline` listen for these events. */
function hasSource(stream: Stream): boolean {
  return stream.listenerCount("unpipe") + stream.listenerCount("drain") > 0;
}
