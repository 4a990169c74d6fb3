"""Which servers a CA file vouches for, by the rule in docs/operating/security.md."""

import re
import ssl
from typing import Any

CERTIFICATE = re.compile(r"(.*?)(-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----)", re.DOTALL)
ISSUER_MARK = re.compile(r"^\s*# rhea: issuer\s*$", re.MULTILINE)


class Trust:
    def __init__(self, ca_file: str | None) -> None:
        """Without the text of a CA file, the system's CAs apply. Raises OSError or ValueError."""
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        self._direct: set[bytes] = set()
        """The CAs that are trusted only for what they have signed themselves."""
        if ca_file is None:
            self.context.load_default_certs()
            return
        cas = [(ssl.PEM_cert_to_DER_cert(pem), ISSUER_MARK.search(text)) for text, pem in CERTIFICATE.findall(ca_file)]
        if not cas:
            raise ValueError("ca.crt has no PEM certificate")
        delegating = {ca for ca, mark in cas if not mark} - _above_intermediates([ca for ca, _ in cas])
        self._direct = {ca for ca, mark in cas if mark} - delegating
        self.context.load_verify_locations(cadata=b"".join(self._direct | delegating))

    def verify(self, sock: ssl.SSLSocket) -> None:
        """Completes the check of a handshake, whose chain ends at the first CA that is trusted."""
        if self._direct and len(chain := sock.get_verified_chain()) > 2 and chain[-1] in self._direct:
            raise ssl.SSLCertVerificationError("the server's certificate is not from an issuer of the CA file")


def _above_intermediates(cas: list[bytes]) -> set[bytes]:
    """Goes by names, because `ssl` checks no single signature. That errs towards trusting less."""
    parser = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    parser.load_verify_locations(cadata=b"".join(cas))
    parsed: dict[bytes, Any] = dict(zip(parser.get_ca_certs(binary_form=True), parser.get_ca_certs(), strict=True))
    issuers = {ca["issuer"] for ca in parsed.values() if ca["issuer"] != ca["subject"]}
    return {der for der, ca in parsed.items() if ca["subject"] in issuers}
