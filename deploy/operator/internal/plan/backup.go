package plan

import "lockstep/operator/internal/state"

// createBackupUser comes before the Deployment is written, so one from an earlier operator or the chart runs until then.
func createBackupUser(w *state.World) *Step {
	if w.Spec.Backup == nil || w.Record.HasBackupUser {
		return nil
	}
	return &Step{Action: CreateBackupUser, Message: "creating the user " + state.BackupUser,
		Then: func(r *state.Record) { r.HasBackupUser = true }}
}
