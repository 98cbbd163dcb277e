// Chooses a client's TLS files and access token from its options and the environment.

import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join, resolve } from "node:path";
import { invalid } from "./errors.js";
import { type AccessTokenSource, checkAccessToken } from "./links/access-token.js";
import type { NamedFile } from "./links/files.js";
import type { TlsFiles } from "./links/tls.js";

const VARIABLES = {
  ca: "KUNCI_CA_FILE",
  certificate: "KUNCI_CERT_FILE",
  key: "KUNCI_KEY_FILE",
  accessTokenFile: "KUNCI_ACCESS_TOKEN_FILE",
} as const;

/** The options of a client that decide on its TLS files and its access token. */
interface SecurityOptions {
  readonly endpoints?: string | readonly string[] | undefined;
  readonly ca?: string | undefined;
  readonly certificate?: string | undefined;
  readonly key?: string | undefined;
  readonly accessToken?: string | undefined;
  readonly accessTokenFile?: string | undefined;
}

export function securityOf(options: SecurityOptions): AccessTokenSource & { tls: TlsFiles | undefined } {
  // The variables belong to the cluster of KUNCI_ENDPOINTS, and its token must not go to another.
  const env = options.endpoints == null ? process.env : {};
  const isTokenWithheld = Boolean(process.env.KUNCI_ACCESS_WITHHELD);
  return { tls: tlsFilesOf(options, env), ...accessTokenOf(options, env), isTokenWithheld };
}

function accessTokenOf(options: SecurityOptions, env: NodeJS.ProcessEnv): AccessTokenSource {
  const { accessToken } = options;
  if (accessToken !== undefined) {
    if (options.accessTokenFile !== undefined)
      throw invalid("both accessToken and accessTokenFile are set: use one of them");
    return { accessToken: checkAccessToken("the access token", accessToken), accessTokenFile: undefined };
  }
  const accessTokenFile = fileOf("accessTokenFile", options, env);
  if (accessTokenFile || !env.KUNCI_ACCESS_TOKEN) return { accessToken, accessTokenFile };
  return { accessToken: checkAccessToken("KUNCI_ACCESS_TOKEN", env.KUNCI_ACCESS_TOKEN), accessTokenFile };
}

function tlsFilesOf(options: SecurityOptions, env: NodeJS.ProcessEnv): TlsFiles | undefined {
  const ca = fileOf("ca", options, env);
  const isPairInOptions = options.certificate !== undefined || options.key !== undefined;
  const certificate = fileOf("certificate", options, isPairInOptions ? {} : env);
  const key = fileOf("key", options, isPairInOptions ? {} : env);
  if (!certificate && !key) return ca && { ca };
  if (!certificate || !key) {
    const pair = isPairInOptions ? "certificate and key" : `${VARIABLES.certificate} and ${VARIABLES.key}`;
    throw invalid(`only one of ${pair} is set: set both`);
  }
  if (ca) return { ca, own: { certificate, key } };
  const setting = isPairInOptions ? "ca" : VARIABLES.ca;
  throw invalid(`a client certificate needs TLS: name the cluster's authority with ${setting}`);
}

function fileOf(
  option: keyof typeof VARIABLES,
  options: SecurityOptions,
  env: NodeJS.ProcessEnv,
): NamedFile | undefined {
  if (options[option] !== undefined) {
    const path = pathOf(option, options[option]);
    return { path, shown: path };
  }
  const variable = VARIABLES[option];
  if (!env[variable]) return undefined;
  const path = pathOf(variable, env[variable]);
  return { path, shown: `${path} (${variable})` };
}

/** Makes a path absolute, because the file is read again when the working directory may be another. */
function pathOf(setting: string, path: string): string {
  // `node:tls` takes the content under the same names, and the error for a missing file would repeat it.
  if (typeof path !== "string" || /-----BEGIN|^\s*kunci_[0-9a-f]{16}_/.test(path)) {
    throw invalid(`${setting} isn't a path: expected the name of a file, not its content`);
  }
  // No shell has expanded a path from a file of settings.
  return resolve(path.startsWith("~/") && !existsSync(path) ? join(homedir(), path.slice(2)) : path);
}
