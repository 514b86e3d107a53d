package workload

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"lockstep/jepsen/check"
	"lockstep/jepsen/history"
)

type discardingConn struct{ net.Conn }

func (discardingConn) Write(data []byte) (int, error) { return len(data), nil }

func TestMemcachedRepliesAreDefiniteUnknownOrUnexpected(t *testing.T) {
	binaryAdd := func(status string) string {
		return "\x81\x02\x00\x00\x00\x00\x00" + status + strings.Repeat("\x00", 16)
	}
	for _, c := range []struct {
		protocol, command, reply string
		outcome                  history.Outcome // Fail: an unexpected reply
		result                   int64
	}{
		{"text", "gets", "VALUE k 4294967295 2 9\r\n12\r\nEND\r\n", history.OK, check.Item(12, 0xffffffff)},
		{"meta", "gets", "VA 2 f7 c9\r\n12\r\n", history.OK, check.Item(12, 7)},
		{"text", "cas", "EXISTS\r\n", history.OK, check.Exists},
		{"meta", "incr", "NF\r\n", history.OK, history.Nil},
		{"binary", "add", binaryAdd("\x02"), history.OK, check.Exists},

		{"text", "add", "SERVER_ERROR no leader\r\n", history.Info, 0},
		{"meta", "gets", "SERVER_ERROR no leader\r\n", history.Info, 0},
		{"binary", "add", binaryAdd("\x84"), history.Info, 0},
		{"text", "incr", "12", history.Info, 0},
		{"text", "gets", "VALUE k 0 2 9\r\n12\r\n", history.Info, 0},
		{"binary", "add", "", history.Info, 0},

		{"text", "set", "NOT_STORED\r\n", history.Fail, 0},
		{"text", "set", "CLIENT_ERROR bad data chunk\r\n", history.Fail, 0},
		{"text", "gets", "VALUE other 0 2 9\r\n12\r\nEND\r\n", history.Fail, 0},
		{"meta", "gets", "VA 2 f7 c9\r\nxy\r\n", history.Fail, 0},
		{"binary", "add", binaryAdd("\x01"), history.Fail, 0},
		{"binary", "set", binaryAdd("\x00"), history.Fail, 0},
	} {
		conn := &memcachedConn{discardingConn{}, bufio.NewReader(strings.NewReader(c.reply)), c.protocol}
		reply, err := conn.do(memcachedRequest{command: c.command, key: "k"})
		w := &Worker{unexpected: new(int64)}
		outcome, _ := w.classify(err)
		if outcome != c.outcome || (*w.unexpected > 0) != (outcome == history.Fail) || (err == nil && reply.result != c.result) {
			t.Errorf("%s %s, %q: %s, %+v, %v", c.protocol, c.command, c.reply, outcome, reply, err)
		}
	}
}
