// Prints the data of a CA's Secret as JSON, in cert-manager's layout: tls.crt holds the CA and its intermediates, and ca.crt the root.
//
//	go run go-ca.go [-rsa] [-pkcs8] [-intermediates N]
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"math/big"
	"time"
)

var (
	useRSA        = flag.Bool("rsa", false, "RSA keys instead of ECDSA")
	usePKCS8      = flag.Bool("pkcs8", false, "PKCS #8 instead of PKCS #1 or SEC 1")
	intermediates = flag.Int("intermediates", 0, "number of CAs below the root")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func encode(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func newKey() (crypto.Signer, string) {
	if *useRSA {
		key := must(rsa.GenerateKey(rand.Reader, 2048))
		return key, encode("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(key))
	}
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	return key, encode("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(key)))
}

func main() {
	flag.Parse()
	data := map[string]string{}
	var parent *x509.Certificate
	var parentKey crypto.Signer
	for depth := 0; depth <= *intermediates; depth++ {
		key, keyPEM := newKey()
		if *usePKCS8 {
			keyPEM = encode("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
		}
		// CreateCertificate derives the subject key ID: from SHA-256 since Go 1.25.
		template := &x509.Certificate{
			SerialNumber:          big.NewInt(int64(depth + 1)),
			Subject:               pkix.Name{CommonName: fmt.Sprint("team-ca-", depth), Organization: []string{"Example, Inc.", "Zürich"}},
			NotBefore:             time.Now().Add(-time.Hour),
			NotAfter:              time.Now().AddDate(1, 0, 0),
			IsCA:                  true,
			BasicConstraintsValid: true,
			KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		}
		if depth == 0 {
			parent, parentKey = template, key
		}
		der := must(x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey))
		if depth == 0 {
			data["ca.crt"] = encode("CERTIFICATE", der)
		}
		if depth > 0 || *intermediates == 0 {
			data["tls.crt"] = encode("CERTIFICATE", der) + data["tls.crt"]
		}
		data["tls.key"] = keyPEM
		parent, parentKey = must(x509.ParseCertificate(der)), key
	}
	fmt.Println(string(must(json.Marshal(data))))
}
