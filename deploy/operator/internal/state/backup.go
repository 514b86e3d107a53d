package state

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// BackupUser is the ACL user of the backup pod.
const BackupUser = "lockstep-backup-pod"

// BackupRules are all that it may do: docs/guides/backup.md.
const BackupRules = "+lockstep|status +lockstep|snapshot +lockstep|log"

// BackupPassword follows from the operator's password, and does not reveal it.
func (r *Record) BackupPassword() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(BackupUser+":"+r.UserPassword)))
}

// BackupNeedsNodeKey is true if a node may ask the backup pod for a certificate, and the spec names none for it.
func (c *Cluster) BackupNeedsNodeKey() bool {
	const option = "tls-auth-clients"
	asks := !slices.Contains([]string{"no", "optional"}, strings.ToLower(c.Record.Options[option])) ||
		slices.Contains(c.Record.PendingOptions, option)
	return c.Spec.Backup != nil && c.Spec.TLS != nil && c.Spec.TLS.ClientSecretName == "" && asks
}
