package plan

import (
	"strings"
	"testing"

	"lockstep/operator/api"
	"lockstep/operator/internal/state"
)

type options = map[string]api.OptionValue

func TestProtectionIsSetBeforeARestartAndDespiteAFault(t *testing.T) {
	for _, test := range []struct{ name, from, to, sent string }{
		{"tls-auth-clients", "no", "yes", "yes"},
		{"tls-auth-clients", "yes", "no", "no"},
		{"tls-auth-clients", "no", "", "yes"},
		{"tls-protocols", "TLSv1.2", "TLSv1.3", "TLSv1.3"},
	} {
		w := settled(1, 3)
		w.Record.Options = map[string]string{test.name: test.from}
		w.Spec.Image, w.Spec.Options, w.Healthy = "new", options{"timeout": "5"}, false
		if test.to != "" {
			w.Spec.Options[test.name] = api.OptionValue(test.to)
		}
		w.expect(t, Record, "options")
		if step := Next(w.World); step.Value != test.sent {
			t.Fatalf("%+v: %+v", test, step)
		}
		w.expect(t, SetProtection, test.name)
		w.Healthy = true
		w.rollOut(t)
		w.expect(t, SetOptions, "setting timeout")
		w.expectDone(t)
	}
}

func TestPeerAuthChangesByWayOfOptional(t *testing.T) {
	for from, to := range map[string]api.OptionValue{"yes": "no", "no": "yes"} {
		w := settled(1, 3)
		w.Spec.TLS, w.Record.LoadedTLS = &api.TLS{}, state.Hash(w.Record.TLS)
		w.Record.Options, w.Spec.Options = map[string]string{"peer-auth": from}, options{"peer-auth": to}
		for _, value := range []string{"optional", string(to)} {
			w.expect(t, Record, "options")
			w.expect(t, SetOptions, "peer-auth")
			w.Record.OptionRestarts++
			w.rollOut(t)
			if w.Record.Options["peer-auth"] != value {
				t.Fatal(w.Record.Options, "instead of", value)
			}
		}
		w.expectDone(t)
	}
}

func TestAnOptionMayNeedTheNewFeatureLevel(t *testing.T) {
	w := settled(1, 3)
	w.Spec.FeatureLevel, w.Spec.Options = 11, options{"evict-databases": "1"}
	w.expect(t, Record, "options")
	w.expect(t, RaiseLevel, "11")
}

func TestProtectedModeNeedsAPassword(t *testing.T) {
	w := settled(1, 3)
	w.Spec.Options = options{"protected-mode": "yes"}
	if err := CheckSpec(w.World); err != nil {
		t.Fatal(err)
	}
	w.Spec.Password = nil
	if err := CheckSpec(w.World); err == nil || !strings.Contains(err.Error(), "protected-mode") {
		t.Fatal(err)
	}
}
