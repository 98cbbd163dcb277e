// The driver's response for an error.

import { KunciError } from "kunci-client";

export function describe(error: unknown): string {
  if (!(error instanceof KunciError)) return `failed ${error}`;
  const { kind, code, certainty, retry, message } = error;
  return `${kind === "refused" ? code : kind} certainty=${certainty} retry=${retry} ${message}`;
}
