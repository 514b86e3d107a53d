package plan

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"testing"
	"time"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

func TestPasswordsOverlap(t *testing.T) {
	w := settled(1, 3)
	w.Password = "new"
	w.expect(t, Record, "password")
	w.expect(t, AddPassword, "")
	w.expect(t, Wait, "valid until")
	w.Now = w.Now.Add(time.Minute)
	w.pod(0).Revision = "" // from the chart
	w.expect(t, EvictPod, "c-0")
	w.pod(0).Revision = w.Revision()
	w.expect(t, DropPasswords, "")
	w.expectDone(t)
}

func TestAPasswordThatMayHaveBeenAddedBeforeACrashIsDropped(t *testing.T) {
	w := settled(1, 3)
	w.Password = "new"
	w.expect(t, Record, "password")
	w.Password, w.Now = "old", w.Now.Add(time.Minute)
	w.expect(t, DropPasswords, "")
}

func selfSigned(t *testing.T, end time.Time) state.Certificates {
	public, private, keyErr := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotAfter: end}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(keyErr, certErr, err); err != nil {
		t.Fatal(err)
	}
	text := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	return state.Certificates{Cert: text, CA: text,
		Key: string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))}
}

// withNewCA returns a cluster whose certificate is valid for an hour, and whose Secret has one of another CA.
func withNewCA(t *testing.T) world {
	w := settled(1, 3)
	old := selfSigned(t, w.Now.Add(time.Hour))
	w.Record.TLS, w.Record.LoadedTLS, w.Record.TrustedCA = old, state.Hash(old), old.CA
	w.Spec.TLS, w.TLS = &api.TLS{OverlapSeconds: 60}, selfSigned(t, w.Now.Add(24*time.Hour))
	return w
}

func TestAllNodesConfirmEachPhaseOfANewCA(t *testing.T) {
	w := withNewCA(t)
	w.expect(t, Record, "adding the new CA")
	w.expect(t, LoadCertificates, "")
	w.expect(t, Record, "renewing")
	w.expect(t, LoadCertificates, "")
	w.expect(t, Wait, "trusted until")
	w.Now = w.Now.Add(time.Minute)
	w.expect(t, Record, "dropping the old CA")
	w.expect(t, LoadCertificates, "")
	w.expectDone(t)
	if w.Record.TLS != w.TLS {
		t.Fatal("the pods have other files than the Secret")
	}
}

func TestADeadNodeDelaysANewCAOnlyUntilTheExpiry(t *testing.T) {
	w := withNewCA(t)
	w.crash(2)
	w.expect(t, Wait, "c-2")
	w.Now = w.Now.Add(2 * time.Hour)
	w.expect(t, Record, "expired")
}

func TestADeadNodeDelaysNoRenewal(t *testing.T) {
	w := withNewCA(t)
	w.crash(2)
	w.Record.TrustedCA += w.TLS.CA
	w.expect(t, Record, "renewing")
}
