/**
 * A real kunci server for tests, with a clock that moves and faults on request. {@link TestServer} is where to
 * begin.
 *
 * @module kunci-client/testing
 */

/// <reference lib="esnext.disposable" preserve="true" />

export { TestClock } from "./testing/test-clock.js";
export { TestServer } from "./testing/test-server.js";
export type {
  AnswerFilter,
  HoldOptions,
  Journal,
  JournalEntry,
  Operation,
  TestContext,
  TestServerOptions,
} from "./testing/types.js";
