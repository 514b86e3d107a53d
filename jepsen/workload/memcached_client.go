package workload

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"

	"lockstep/jepsen/check"
	"lockstep/jepsen/history"
)

// memcachedConn speaks Memcached's three protocols, as its doc/protocol.txt and doc/protocol-binary.txt describe them.
// It never retries. A SERVER_ERROR is a plain error, so its outcome is unknown; a reply that fits no request is `unexpected`.
type memcachedConn struct {
	net.Conn
	in       *bufio.Reader
	protocol string
}

var memcachedProtocols = []string{"text", "meta", "binary"}

type memcachedRequest struct {
	command string // gets, gats, set, add, cas, delete, incr or decr
	key     string
	value   int64 // the item, or the amount
	cas     uint64
}

type memcachedReply struct {
	result int64 // as check.Memcached expects it
	cas    uint64
}

func (c *memcachedConn) do(request memcachedRequest) (memcachedReply, error) {
	if c.protocol == "binary" {
		return c.doBinary(request)
	}
	line := textRequest(request)
	if c.protocol == "meta" {
		line = metaRequest(request)
	}
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		return memcachedReply{}, err
	}
	line, err := c.readLine()
	switch {
	case err != nil:
		return memcachedReply{}, err
	case strings.HasPrefix(line, "SERVER_ERROR"):
		return memcachedReply{}, errors.New(line)
	case c.protocol == "meta":
		return c.metaReply(request, line)
	}
	return c.textReply(request, line)
}

func (c *memcachedConn) readLine() (string, error) {
	line, err := c.in.ReadString('\n')
	return strings.TrimSuffix(line, "\r\n"), err
}

func textRequest(r memcachedRequest) string {
	number, flags := check.Unpack(r.value)
	data := fmt.Sprint(number)
	switch r.command {
	case "gets", "delete":
		return r.command + " " + r.key
	case "gats":
		return "gats 0 " + r.key
	case "incr", "decr":
		return fmt.Sprintf("%s %s %d", r.command, r.key, r.value)
	case "cas":
		return fmt.Sprintf("cas %s %d 0 %d %d\r\n%s", r.key, flags, len(data), r.cas, data)
	}
	return fmt.Sprintf("%s %s %d 0 %d\r\n%s", r.command, r.key, flags, len(data), data)
}

func metaRequest(r memcachedRequest) string {
	number, flags := check.Unpack(r.value)
	data := fmt.Sprint(number)
	switch r.command {
	case "gets":
		return "mg " + r.key + " v f c"
	case "gats":
		return "mg " + r.key + " v f c T0"
	case "delete":
		return "md " + r.key
	case "incr":
		return fmt.Sprintf("ma %s v D%d", r.key, r.value)
	case "decr":
		return fmt.Sprintf("ma %s v D%d MD", r.key, r.value)
	}
	mode := map[string]string{"set": "MS", "add": "ME", "cas": fmt.Sprint("C", r.cas)}[r.command]
	return fmt.Sprintf("ms %s %d F%d %s\r\n%s", r.key, len(data), flags, mode, data)
}

// memcachedStatuses are all replies without a value that a command may get: in the text, meta and binary protocol.
var memcachedStatuses = []struct {
	commands, text, meta string
	binary               uint16
	result               int64
}{
	{"set add cas", "STORED", "HD", 0, check.Done},
	{"delete", "DELETED", "HD", 0, check.Done},
	{"add", "NOT_STORED", "NS", 2, check.Exists},
	{"cas", "EXISTS", "EX", 2, check.Exists},
	{"cas delete", "NOT_FOUND", "NF", 1, check.NotFound},
	{"incr decr", "NOT_FOUND", "NF", 1, history.Nil},
	{"gets gats", "END", "EN", 1, history.Nil},
}

func (c *memcachedConn) statusReply(r memcachedRequest, status string) (memcachedReply, error) {
	for _, s := range memcachedStatuses {
		spelling := map[string]string{"text": s.text, "meta": s.meta, "binary": fmt.Sprint(s.binary)}[c.protocol]
		if status == spelling && strings.Contains(s.commands, r.command) {
			return memcachedReply{result: s.result}, nil
		}
	}
	return memcachedReply{}, unexpected{fmt.Errorf("%s got %q", r.command, status)}
}

func (r memcachedRequest) isRead() bool       { return r.command == "gets" || r.command == "gats" }
func (r memcachedRequest) isArithmetic() bool { return r.command == "incr" || r.command == "decr" }

func (c *memcachedConn) textReply(r memcachedRequest, line string) (memcachedReply, error) {
	if number, err := strconv.ParseInt(line, 10, 64); err == nil && r.isArithmetic() {
		return memcachedReply{result: number}, nil
	}
	var flags uint32
	var size int
	var cas uint64
	if _, err := fmt.Sscanf(line, "VALUE "+r.key+" %d %d %d", &flags, &size, &cas); err != nil || !r.isRead() {
		return c.statusReply(r, line)
	}
	number, err := c.readData(size)
	if err == nil {
		line, err = c.readLine()
	}
	if err == nil && line != "END" {
		err = unexpected{fmt.Errorf("%q follows the item", line)}
	}
	return memcachedReply{check.Item(number, flags), cas}, err
}

func (c *memcachedConn) metaReply(r memcachedRequest, line string) (memcachedReply, error) {
	var flags uint32
	var size int
	var cas uint64
	if _, err := fmt.Sscanf(line, "VA %d f%d c%d", &size, &flags, &cas); err == nil && r.isRead() {
		number, err := c.readData(size)
		return memcachedReply{check.Item(number, flags), cas}, err
	}
	if _, err := fmt.Sscanf(line, "VA %d", &size); err == nil && r.isArithmetic() {
		number, err := c.readData(size)
		return memcachedReply{result: number}, err
	}
	return c.statusReply(r, line)
}

func (c *memcachedConn) readData(size int) (int64, error) {
	data, err := c.readLine()
	if err != nil {
		return 0, err
	}
	if len(data) != size {
		return 0, unexpected{fmt.Errorf("the data %q does not have %d bytes", data, size)}
	}
	return itemNumber(data)
}

func itemNumber(data string) (int64, error) {
	number, err := strconv.ParseUint(data, 10, 31)
	if err != nil {
		return 0, unexpected{fmt.Errorf("nobody has stored %q", data)}
	}
	return int64(number), nil
}

type binaryHeader struct {
	Magic, Opcode      uint8
	KeySize            uint16
	ExtrasSize, Format uint8
	Status             uint16
	BodySize, Opaque   uint32
	CAS                uint64
}

const (
	binaryRequestMagic  = 0x80
	binaryReplyMagic    = 0x81
	binaryOutOfMemory   = 0x82
	binaryInternalError = 0x84
	binaryDontCreate    = 0xffffffff // as the expiry time of incr and decr
	binaryBodySizeMax   = 4096       // of the replies in this workload
)

var binaryOpcodes = map[string]uint8{"gets": 0x00, "set": 0x01, "cas": 0x01, "add": 0x02, "delete": 0x04, "incr": 0x05,
	"decr": 0x06, "gats": 0x1d}

func binaryRequest(r memcachedRequest) []byte {
	var extras []byte
	data, big := "", binary.BigEndian
	switch r.command {
	case "gats":
		extras = big.AppendUint32(nil, 0)
	case "incr", "decr":
		extras = big.AppendUint32(big.AppendUint64(big.AppendUint64(nil, uint64(r.value)), 0), binaryDontCreate)
	case "set", "add", "cas":
		number, flags := check.Unpack(r.value)
		extras, data = big.AppendUint32(big.AppendUint32(nil, flags), 0), fmt.Sprint(number)
	}
	body := string(extras) + r.key + data
	var packet bytes.Buffer
	_ = binary.Write(&packet, big, binaryHeader{Magic: binaryRequestMagic, Opcode: binaryOpcodes[r.command],
		KeySize: uint16(len(r.key)), ExtrasSize: uint8(len(extras)), BodySize: uint32(len(body)), CAS: r.cas})
	return append(packet.Bytes(), body...)
}

func (c *memcachedConn) doBinary(r memcachedRequest) (memcachedReply, error) {
	var header binaryHeader
	_, err := c.Write(binaryRequest(r))
	if err == nil {
		err = binary.Read(c.in, binary.BigEndian, &header)
	}
	if err != nil {
		return memcachedReply{}, err
	}
	if header.Magic != binaryReplyMagic || header.Opcode != binaryOpcodes[r.command] || header.BodySize > binaryBodySizeMax {
		return memcachedReply{}, unexpected{fmt.Errorf("%s got the header %+v", r.command, header)}
	}
	body := make([]byte, header.BodySize)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return memcachedReply{}, err
	}
	switch {
	case header.Status == binaryInternalError || header.Status == binaryOutOfMemory:
		return memcachedReply{}, fmt.Errorf("SERVER_ERROR (status %#x) %s", header.Status, body)
	case header.Status == 0 && r.isRead() && header.ExtrasSize == 4 && len(body) >= 4:
		number, err := itemNumber(string(body[4:]))
		return memcachedReply{check.Item(number, binary.BigEndian.Uint32(body)), header.CAS}, err
	case header.Status == 0 && r.isArithmetic() && len(body) == 8:
		return memcachedReply{result: int64(binary.BigEndian.Uint64(body))}, nil
	}
	return c.statusReply(r, fmt.Sprint(header.Status))
}
