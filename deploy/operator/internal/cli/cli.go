// Package cli talks to the nodes through the program `lockstep`, so that the operator and a person get the same checks.
package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"lockstep/operator/internal/state"
)

const commandTimeout = 30 * time.Second

// Client runs commands with one login.
type Client struct {
	dir   string
	env   []string
	login state.Login
}

// Open writes the certificates to a temporary directory, which Close removes.
func Open(tls state.Certificates) (Client, error) {
	dir, err := os.MkdirTemp("", "lockstep-operator-")
	c := Client{dir: dir}
	if err != nil || tls.Cert == "" {
		return c, err
	}
	for variable, text := range map[string]string{
		"LOCKSTEP_CERT": tls.Cert, "LOCKSTEP_KEY": tls.Key, "LOCKSTEP_CACERT": tls.CA} {
		path := filepath.Join(dir, variable)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return c, errors.Join(err, c.Close())
		}
		c.env = append(c.env, variable+"="+path)
	}
	return c, nil
}

// Close also ends the copies that As has made.
func (c Client) Close() error { return os.RemoveAll(c.dir) }

// As returns a copy with another login.
func (c Client) As(login state.Login) Client {
	c.login = login
	return c
}

// execute returns the standard output, also with an error.
func (c Client) execute(ctx context.Context, input, program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var complaints bytes.Buffer
	command := exec.CommandContext(ctx, program, args...)
	command.Env = append([]string{"LOCKSTEP_USER=" + c.login.User, "LOCKSTEP_PASSWORD=" + c.login.Password}, c.env...)
	command.Stdin, command.Stderr = strings.NewReader(input), &complaints
	output, err := command.Output()
	if err != nil {
		text := cmp.Or(complaints.String(), string(output), err.Error())
		return output, errors.New(strings.TrimPrefix(strings.Join(strings.Fields(text), " "), "lockstep: "))
	}
	return output, nil
}

// Run runs a subcommand of `lockstep`. Every exit code but 0 is an error.
func (c Client) Run(ctx context.Context, address string, args ...string) error {
	_, err := c.execute(ctx, "", "lockstep", append(args, "--addr", address)...)
	return err
}

// Send sends one command to a node. It passes through standard input, where other processes can't see it.
func (c Client) Send(ctx context.Context, address string, words ...string) ([]byte, error) {
	return c.execute(ctx, quote(words...)+"\n", "lockstep", "cli", "--addr", address, "--raw", "--timeout-ms", "3000")
}

// Query sends a command, and decodes its JSON reply.
func (c Client) Query(ctx context.Context, address string, reply any, words ...string) error {
	output, err := c.Send(ctx, address, words...)
	if err != nil {
		return err
	}
	return json.Unmarshal(output, reply)
}

func quote(words ...string) (line string) {
	for _, word := range words {
		line += ` "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\x0d`).Replace(word) + `"`
	}
	return line
}

// Says reports whether a command has failed with this text.
func Says(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// Node returns a node's status, confirmed by a quorum if possible. It uses the first login that is not refused.
func (c Client) Node(ctx context.Context, address string, logins []state.Login) (node *state.Node, err error) {
	for _, login := range logins {
		node = &state.Node{Login: login, Confirmed: true}
		err = c.As(login).Query(ctx, address, node, "LOCKSTEP", "STATUS", "LINEARIZABLE")
		if Says(err, "WRONGPASS") {
			continue
		}
		if err != nil && !Says(err, "cannot connect") {
			node.Confirmed = false
			err = c.As(login).Query(ctx, address, node, "LOCKSTEP", "STATUS")
		}
		if err == nil {
			return node, nil
		}
		return nil, err
	}
	return nil, errors.New("the node refuses the operator's user and the password")
}

// Health returns the first problem that `lockstep status` finds in any shard.
func (c Client) Health(ctx context.Context, address string) error {
	var report struct{ Problems []string }
	output, err := c.execute(ctx, "", "lockstep", "status", "--json", "--addr", address)
	if json.Unmarshal(output, &report) == nil && len(report.Problems) > 0 {
		return errors.New(report.Problems[0])
	}
	return err
}

// CheckOptions lets lockstepd judge options before a node gets them.
func (c Client) CheckOptions(ctx context.Context, options map[string]string) error {
	// With the address of another host (RFC 5737), the check leaves out paths and certificates. It opens no connection.
	args := []string{"--check-config", "--bind", "192.0.2.1", "--health-port", "8379"}
	if len(c.env) > 0 {
		args = append(args, "--tls-port", "7379", "--tls-cert-file", "/tls/tls.crt", "--tls-key-file", "/tls/tls.key",
			"--tls-ca-cert-file", "/tls/ca.crt")
	}
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if !optionName.MatchString(name) || name == "help" || name == "version" {
			return fmt.Errorf("%q is not the name of an option", name)
		}
		if flag.MatchString(options[name]) { // --help would end the check with success
			return fmt.Errorf("the value of %s looks like a flag", name)
		}
		args = append(args, "--"+name, options[name])
	}
	_, err := c.execute(ctx, "", "lockstepd", args...)
	return err
}

var (
	optionName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	flag       = regexp.MustCompile(`^(-[a-zA-Z]|--[a-z-]+)$`)
)
