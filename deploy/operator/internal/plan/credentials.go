package plan

import (
	"slices"
	"time"

	"lockstep/operator/internal/state"
)

// createUser also runs after a restore, whose data has the users of the old cluster.
func createUser(w *state.World) *Step {
	login := w.Shards[0].Leader().Node.Login
	if login.User == state.User && w.Record.HasUser {
		return nil
	}
	if login.User != state.User && login.Password != w.Record.Password {
		return record("recording the valid password", func(r *state.Record) { r.Password = login.Password })
	}
	return &Step{Action: CreateUser, Message: "creating the user " + state.User,
		Then: func(r *state.Record) { r.HasUser, r.HasBackupUser = true, false }}
}

func overlapEnd(changedAt time.Time, seconds int32) time.Time {
	return changedAt.Add(time.Duration(seconds) * time.Second)
}

// changePassword makes both passwords valid, gives the new one to pods that start, and drops the old one later.
func changePassword(w *state.World) *Step {
	last, changedAt := w.Shards[len(w.Shards)-1], w.Record.PasswordChangedAt
	switch {
	case last.Stage == state.Founding || last.Stage == state.Joining:
		return nil // its nodes know only the password with which they have started
	case w.Password != w.Record.Password && changedAt.IsZero():
		return record("changing the password", func(r *state.Record) { r.PasswordChangedAt = w.Now })
	case w.Password != w.Record.Password:
		return &Step{Action: AddPassword, Message: "adding the new password",
			Then: func(r *state.Record) { r.Password, r.PasswordChangedAt = w.Password, w.Now }}
	case changedAt.IsZero() || w.Now.Before(overlapEnd(changedAt, w.Spec.Password.OverlapSeconds)) || hasChartPods(w):
		return nil
	}
	return &Step{Action: DropPasswords, Message: "dropping the old password",
		Then: func(r *state.Record) { r.PasswordChangedAt = time.Time{} }}
}

// The chart's pods need their first password to stop.
func hasChartPods(w *state.World) bool {
	return slices.ContainsFunc(w.Shards, func(s *state.Shard) bool {
		return slices.ContainsFunc(s.Replicas, func(p *state.Pod) bool { return p.Revision == "" && p.Object != nil })
	})
}

// renewCertificate hands out a new certificate as soon as all nodes trust its CA, so that a dead node can't make the
// old one expire. If that has expired already, nodes can confirm nothing, and get all files at once.
func renewCertificate(w *state.World) *Step {
	old := w.Record.TLS
	switch {
	case old.Cert == w.TLS.Cert && old.Key == w.TLS.Key:
		return nil
	case state.MissingCAs(w.Record.TrustedCA, w.TLS.CA) == "":
		return record("renewing the certificate", func(r *state.Record) {
			r.TLS.Cert, r.TLS.Key, r.CertificateChangedAt = w.TLS.Cert, w.TLS.Key, w.Now
		})
	case old.Verify(w.Now, nil) != nil:
		return record("replacing the expired certificate", func(r *state.Record) { r.TLS, r.TrustedCA = w.TLS, w.TLS.CA })
	}
	return nil
}

// changeCA adds new CAs before renewCertificate, and drops old ones after it. All nodes confirm each change.
func changeCA(w *state.World) *Step {
	mounted := w.Record.TLS
	switch missing := state.MissingCAs(mounted.CA, w.TLS.CA); {
	case w.Spec.TLS == nil:
		return nil
	case w.Record.LoadedTLS != state.Hash(mounted):
		return &Step{Action: LoadCertificates, Message: "loading the certificates",
			Then: func(r *state.Record) { r.LoadedTLS, r.TrustedCA = state.Hash(mounted), mounted.CA }}
	case missing != "":
		return record("adding the new CA", func(r *state.Record) { r.TLS.CA += "\n" + missing })
	case mounted.CA != w.TLS.CA && !w.Now.Before(overlapEnd(w.Record.CertificateChangedAt, w.Spec.TLS.OverlapSeconds)):
		return record("dropping the old CA", func(r *state.Record) { r.TLS.CA, r.TrustedCA = w.TLS.CA, w.TLS.CA })
	}
	return nil
}

func awaitOverlap(w *state.World) *Step {
	if at := w.Record.PasswordChangedAt; !at.IsZero() {
		return wait("the old password is valid until %s", overlapEnd(at, w.Spec.Password.OverlapSeconds).Format(time.RFC3339))
	}
	if at := w.Record.CertificateChangedAt; state.MissingCAs(w.TLS.CA, w.Record.TLS.CA) != "" {
		return wait("the old CA is trusted until %s", overlapEnd(at, w.Spec.TLS.OverlapSeconds).Format(time.RFC3339))
	}
	return nil
}
