// The driver's response for an error.

import { KunciError } from "kunci-client";

export function describe(error: unknown): string {
  if (!(error instanceof KunciError)) return `failed ${error}`;
  const { kind, code, certainty, retry, message, isBusy } = error;
  const word = kind === "refused" ? code : kind;
  return `${isBusy ? "refused" : word} certainty=${certainty} retry=${retry} code=${code ?? "none"} ${message}`;
}
