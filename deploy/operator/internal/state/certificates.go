package state

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"time"
)

// Certificates has the PEM files that all nodes share. Without TLS they are empty.
type Certificates struct{ Cert, Key, CA string }

// Marker names a copy of ca.crt. A node that can read it has these files, since a volume is updated atomically.
func (c Certificates) Marker() string { return "ca-" + Hash(c) + ".crt" }

// Verify checks that nodes at these hosts would accept each other.
func (c Certificates) Verify(now time.Time, hosts []string) error {
	pair, err := tls.X509KeyPair([]byte(c.Cert), []byte(c.Key))
	if err != nil {
		return err
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), CurrentTime: now}
	options.Roots.AppendCertsFromPEM([]byte(c.CA))
	options.Intermediates.AppendCertsFromPEM([]byte(c.Cert))
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := pair.Leaf.Verify(options); err != nil {
			return err
		}
	}
	for _, host := range hosts {
		if err := pair.Leaf.VerifyHostname(host); err != nil {
			return err
		}
	}
	return nil
}

// MissingCAs returns the certificates of wanted that bundle lacks, as PEM.
func MissingCAs(bundle, wanted string) (missing string) {
	known := map[string]bool{}
	for block, rest := pem.Decode([]byte(bundle)); block != nil; block, rest = pem.Decode(rest) {
		known[string(block.Bytes)] = true
	}
	for block, rest := pem.Decode([]byte(wanted)); block != nil; block, rest = pem.Decode(rest) {
		if !known[string(block.Bytes)] {
			missing += string(pem.EncodeToMemory(block))
		}
	}
	return missing
}
