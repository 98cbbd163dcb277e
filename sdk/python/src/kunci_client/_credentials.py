"""Loads TLS certificates and access tokens. Their files may be replaced while a client runs."""

import re
import ssl
from pathlib import Path
from typing import NamedTuple

from ._environment import is_token_withheld
from ._errors import Invalid
from ._log import warn
from ._names import wrong_type

# The protocols, as TLS negotiates them.
NATIVE = "kunci/1"
HTTP = "http/1.1"

# No access token is longer, so a file that was named by mistake isn't sent to a server.
_TOKEN = re.compile(r"[!-~]{1,1024}")
# This has room for a bundle of all public authorities.
_FILE_BYTES_MAX = 4 << 20

_WITHHELD = (
    "; the `kunci exec` or `kunci elect` around this program keeps its access token to itself: "
    "give it --pass-access-token"
)
_ADVICE = {
    "CERTIFICATE_VERIFY_FAILED": "check `ca`, and use an address that the certificate names",
    "WRONG_VERSION_NUMBER": "leave out `ca` for a cluster without TLS",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "name this client's `certificate` and `key`",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "`kunci cert client NAME --replace` renews it",
    "TLSV1_ALERT_UNKNOWN_CA": "use a certificate that the node's --client-ca has signed",
}


class File(NamedTuple):
    """A file, and the environment variable that named it, if one did."""

    path: Path
    variable: str | None

    def __str__(self) -> str:
        return f"{self.path} ({self.variable})" if self.variable else str(self.path)


class AccessToken:
    """The access token that a client sends, if it has one."""

    def __init__(self, given: str | None, file: File | None, source: str) -> None:
        if given is not None and file is not None:
            raise Invalid("found both access_token and access_token_file: use one of them")
        self._file = file
        self.current: str | None = None
        if file is not None:
            self.current = _read_token(file)
        elif given is not None:
            if not isinstance(given, str):
                raise wrong_type("access_token", given, "a str")
            self.current = _check_token(given, source)

    def advice(self) -> str:
        """Returns what to append to the detail of `unauthenticated`."""
        return _WITHHELD if self.current is None and is_token_withheld() else ""

    def has_replaced(self, refused: str | None) -> bool:
        """Says whether there is a newer token than the refused one. Reads the file again."""
        if self._file is not None:
            try:
                self.current = _read_token(self._file)
            except Invalid as error:
                warn("the access token was refused, and there is no newer one: %s", str(error))
        return self.current != refused


def _read_text(what: str, file: File) -> str:
    """Returns a file's text without byte order marks. No error shows its content."""
    try:
        with file.path.open("rb") as stream:
            content = stream.read(_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise Invalid(f"read {what} in {file}: {error.strerror}") from None
    if len(content) > _FILE_BYTES_MAX:
        raise Invalid(f"read {what} in {file}: it is larger than the limit of 4 MiB")
    # With or without a byte order mark, the second unit is a character of ASCII.
    if content[2:4].count(0) == 1:
        raise Invalid(f"read {what} in {file}: it is UTF-16: save the file as UTF-8")
    return content.decode(errors="replace").replace("\ufeff", "")


def _read_token(file: File) -> str:
    return _check_token(_read_text("the access token", file), str(file))


def _check_token(text: str, source: str) -> str:
    if not _TOKEN.fullmatch(text := text.strip()):
        expected = "expected a single word, as `kunci access token new` prints it"
        raise Invalid(f"{source} holds no access token: {expected}")
    return text


class Tls:
    """TLS 1.3 with the nodes."""

    def __init__(self, ca: File, certificate: File | None, key: File | None) -> None:
        self._ca, self._certificate, self._key = ca, certificate, key
        self._files = [file for file in (ca, certificate, key) if file]
        self._contexts = {NATIVE: self._load(NATIVE)}
        # The files may be gone by the first list or watch.
        if not any(file.path.is_fifo() for file in self._files):
            self._contexts[HTTP] = self._load(HTTP)

    def context(self, protocol: str = NATIVE) -> ssl.SSLContext:
        """Reads the files again, so that a connection shows a certificate that was renewed."""
        if protocol not in self._contexts:
            raise Invalid("list and watch can't read TLS files from a pipe: use regular files")
        try:
            self._contexts[protocol] = self._load(protocol)
        except Invalid as error:
            warn("connecting with the certificates that were read before: %s", str(error))
        return self._contexts[protocol]

    def _load(self, protocol: str) -> ssl.SSLContext:
        # OpenSSL reads the files itself, without a limit. A pipe can be read only once.
        for file in self._files:
            if not file.path.is_fifo():
                _read_text("PEM", file)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.hostname_checks_common_name = False
        # So `ca` may be an intermediate certificate.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        context.set_alpn_protocols([protocol])
        try:
            context.load_verify_locations(self._ca.path)
        except OSError as error:
            raise Invalid(f"read the authority {self._ca}: {error}; expected a PEM file") from None
        if self._certificate and self._key:
            try:
                # Without a password, OpenSSL would ask for one on the terminal.
                context.load_cert_chain(self._certificate.path, self._key.path, password="")
            except OSError as error:
                raise Invalid(
                    f"read the certificate {self._certificate} and its key {self._key}: {error}; "
                    "expected PEM files that belong together, without a password"
                ) from None
        return context


def explain(error: BaseException) -> str:
    """Words the failure of a connection, with what to do about it where TLS is the cause."""
    if isinstance(error, ssl.SSLError) and (advice := _ADVICE.get(getattr(error, "reason", ""))):
        return f"{error}; {advice}"
    return str(error) or type(error).__name__
