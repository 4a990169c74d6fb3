package rhea

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

var issuerMark = regexp.MustCompile(`(?m)^\s*# rhea: issuer\s*$`)

// trust makes config accept the servers that a CA file vouches for, by the rule in docs/operating/security.md.
func trust(config *tls.Config, file []byte) error {
	var marked, unmarked []*x509.Certificate
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(file) {
		isMarked := issuerMark.Match(file[:len(file)-len(rest)])
		if file = rest; block.Type != "CERTIFICATE" {
			continue
		}
		ca, err := x509.ParseCertificate(block.Bytes)
		switch {
		case err != nil: // such as an old root with a negative serial number, in a system's bundle
		case isMarked:
			marked = append(marked, ca)
		default:
			unmarked = append(unmarked, ca)
		}
	}
	all := slices.Concat(marked, unmarked)
	if len(all) == 0 {
		return errors.New("it has no PEM certificate")
	}
	delegating := slices.DeleteFunc(unmarked, func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(all, func(other *x509.Certificate) bool { return signsIntermediate(ca, other) })
	})
	config.RootCAs = x509.NewCertPool()
	for _, ca := range slices.Concat(marked, delegating) {
		config.RootCAs.AddCert(ca)
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		for _, chain := range state.VerifiedChains {
			if len(chain) <= 2 || slices.ContainsFunc(delegating, chain[len(chain)-1].Equal) {
				return nil
			}
		}
		err := fmt.Errorf("its issuer %q is not an issuer of the CA file", state.PeerCertificates[0].Issuer)
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
	}
	return nil
}

func signsIntermediate(ca, other *x509.Certificate) bool {
	issuer := string(other.RawIssuer)
	return other.IsCA && issuer != string(other.RawSubject) && issuer == string(ca.RawSubject) &&
		other.CheckSignatureFrom(ca) == nil
}
