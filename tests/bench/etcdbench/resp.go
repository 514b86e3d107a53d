package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"regexp"
)

var (
	setReply = regexp.MustCompile(`^\+OK\r\n$`)
	// The primary has synced the write, and so has at least one replica.
	majorityReply = regexp.MustCompile(`^\+OK\r\n\*2\r\n:1\r\n:[1-9]\r\n$`)
)

// respRequest connects to a server of the Redis protocol. Each request is a SET, with -waitaof pipelined with WAITAOF.
func respRequest(o options) request {
	conn, err := net.Dial("tcp", o.resp)
	if err != nil {
		fail("connecting", err)
	}
	reader := bufio.NewReader(conn)
	wait, lines, expected := "", 1, setReply
	if o.waitAOF {
		wait, lines, expected = "*4\r\n$7\r\nWAITAOF\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n0\r\n", 4, majorityReply
	}
	return func(ctx context.Context, key, value string) error {
		deadline, _ := ctx.Deadline()
		_ = conn.SetDeadline(deadline) // on a broken connection the write fails, too
		_, err := fmt.Fprintf(conn, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n%s", len(key), key, len(value), value, wait)
		var reply, line string
		for i := 0; i < lines && err == nil; i++ {
			line, err = reader.ReadString('\n')
			reply += line
		}
		if err != nil || !expected.MatchString(reply) {
			return fmt.Errorf("reply %q, error %v", reply, err)
		}
		return nil
	}
}
