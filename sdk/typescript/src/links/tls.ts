// Sets up TLS with the trusted CA certificates and the client certificate, and explains TLS errors.

import { X509Certificate } from "node:crypto";
import { isIP, type Socket } from "node:net";
import { connect, createSecureContext, type SecureContext } from "node:tls";
import { invalid, messageOf, warn } from "../errors.js";
import { type NamedFile, readSmallFile } from "./files.js";

/** PEM files. */
export interface TlsFiles {
  readonly ca: NamedFile;
  readonly own?: { readonly certificate: NamedFile; readonly key: NamedFile };
}

export class Tls {
  readonly #files: TlsFiles;
  #context: SecureContext;
  #hasWarned = false;

  constructor(files: TlsFiles) {
    this.#files = files;
    this.#context = load(files);
  }

  /** Begins the handshake. The node's certificate is verified when the socket emits `secureConnect`. */
  secure(socket: Socket, host: string, protocol = "kunci/1"): Socket {
    this.#reload();
    return connect({
      socket,
      secureContext: this.#context,
      ALPNProtocols: [protocol],
      // Without this, an environment variable could turn the verification off.
      rejectUnauthorized: true,
      checkServerIdentity: (_, { raw }) => checkIdentity(new X509Certificate(raw), host),
      ...(isIP(host) ? {} : { servername: host }),
    });
  }

  /** A certificate and its key aren't replaced at one instant, so files that don't fit are no failure. */
  #reload(): void {
    try {
      this.#context = load(this.#files);
      this.#hasWarned = false;
    } catch (error) {
      if (!this.#hasWarned) warn(`the client keeps the certificates that it read before: ${messageOf(error)}`);
      this.#hasWarned = true;
    }
  }
}

function load({ ca, own }: TlsFiles): SecureContext {
  // From Node 20.18 and 22.9 on, `ca` may be an intermediate certificate.
  const options = {
    minVersion: "TLSv1.3",
    allowPartialTrustChain: true,
    ca: readCertificates("the authority", ca),
  } as const;
  if (!own) return createSecureContext(options);
  const cert = readCertificates("the certificate", own.certificate);
  const key = readSmallFile("the key", own.key);
  // Node itself would take this for no key, and show no certificate.
  if (key === "") throw invalid(`the key in ${own.key.shown} is empty: expected PEM, as \`kunci cert\` writes it`);
  try {
    return createSecureContext({ ...options, cert, key });
  } catch (error) {
    throw invalid(
      `the certificate in ${own.certificate.shown} can't be used with the key in ${own.key.shown}: ${messageOf(error)}`,
    );
  }
}

/** Node itself ignores a file of authorities that has no certificate in it. */
function readCertificates(what: string, file: NamedFile): string {
  const pem = readSmallFile(what, file);
  try {
    new X509Certificate(pem);
    return pem;
  } catch {
    throw invalid(`${what} in ${file.shown} is no certificate: expected PEM, as \`kunci cert\` writes it`);
  }
}

/** Only alternative names count. Node's own check would accept a common name too. */
export function checkIdentity(certificate: X509Certificate, host: string): Error | undefined {
  const rules = { subject: "never", partialWildcards: false } as const;
  // Certificates have no final dot and no IPv6 zone. `checkIP` throws for a zone, which would end the process.
  const bare = host.replace(/%.*|\.$/, "");
  if (isIP(bare) ? certificate.checkIP(bare) : certificate.checkHost(bare, rules)) return undefined;
  const names = certificate.subjectAltName ?? "no name";
  return new Error(`its certificate isn't for this address, but for ${names}; use such an address`);
}

const ADVICE = [
  [
    /UNABLE_TO_(VERIFY|GET_ISSUER)|SELF_SIGNED|CERT_SIGNATURE_FAILURE/,
    "its certificate is signed by an authority that isn't known here; name the cluster's with the option ca",
  ],
  [/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/, "it doesn't speak TLS; leave out the option ca for such a cluster"],
  [/ALERT_CERTIFICATE_REQUIRED/, "it lets in only clients with a certificate; set the options certificate and key"],
  [/ALERT_CERTIFICATE_EXPIRED/, "this client's certificate has expired; run `kunci cert client NAME --replace`"],
  [
    /ALERT_(UNKNOWN_CA|DECRYPT_ERROR)/,
    "it doesn't know the authority of this client's certificate; use one that its --client-ca has signed",
  ],
] as const;

/** Returns the message for an error of a socket, with what to do where TLS is the cause. */
export function explain(error: NodeJS.ErrnoException): string {
  return ADVICE.find(([codes]) => codes.test(error.code ?? ""))?.[1] ?? error.message;
}
