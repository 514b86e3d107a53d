package nemesis

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Of docs/internals/FORMATS.md, sections WAL and Checkpoints.
const (
	blockBytes         = 4096
	segmentHeaderBytes = 64
	recordHeaderBytes  = 72
	recordTypeMark     = 16 // the types of entries are lower
	checkpointIndexAt  = 32
)

var errNoTarget = errors.New("there is no such file or block")

// place is a byte of a file.
type place struct {
	path   string
	offset int
}

func (p place) String() string { return fmt.Sprintf("%s at byte %d", filepath.Base(p.path), p.offset) }

// record is a record of the log. `durable` is the highest sequence number that was durable when it was written.
type record struct {
	place
	seq, durable uint64
	isEntry      bool
}

// groupFiles are the log and the snapshots of a node, the oldest first.
type groupFiles struct {
	segments, snapshots []string
	records             []record
}

// recordsOf leaves out the bytes that a reused segment has from its last use, which have another generation.
func recordsOf(path string, data []byte) []record {
	generation, _ := strconv.ParseUint(strings.TrimPrefix(filepath.Base(path), "wal-"), 16, 32)
	le := binary.LittleEndian
	var list []record
	for at := segmentHeaderBytes; at+recordHeaderBytes <= len(data) && uint64(le.Uint32(data[at+56:])) == generation; {
		if len(list) > 0 && le.Uint64(data[at+8:]) != le.Uint64(data[list[len(list)-1].offset:]) {
			break // what is left of a torn write names another predecessor
		}
		list = append(list, record{place{path, at}, le.Uint64(data[at+24:]), le.Uint64(data[at+48:]), data[at+68] < recordTypeMark})
		at += recordHeaderBytes + (int(le.Uint32(data[at+64:]))+7)/8*8
	}
	return list
}

func readGroupFiles(dir string) (*groupFiles, error) {
	names, err := os.ReadDir(dir)
	f := &groupFiles{}
	for _, name := range names {
		path := filepath.Join(dir, name.Name())
		if strings.Contains(name.Name(), ".") {
			continue // unfinished
		}
		if strings.HasPrefix(name.Name(), "snapshot-") {
			f.snapshots = append(f.snapshots, path)
		} else if strings.HasPrefix(name.Name(), "wal-") {
			data, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			f.segments, f.records = append(f.segments, path), append(f.records, recordsOf(path, data)...)
		}
	}
	return f, err
}

// checkpointedIndex is the last entry of which a checkpoint says that it is durable. False: the node writes no checkpoints.
func checkpointedIndex(dir string) (index uint64, exists bool) {
	for _, name := range []string{"checkpoint-a", "checkpoint-b"} {
		if data, _ := os.ReadFile(filepath.Join(dir, name)); len(data) == blockBytes {
			exists = true
			if stored := binary.LittleEndian.Uint64(data[checkpointIndexAt:]); stored > index {
				index = stored
			}
		}
	}
	return index, exists
}

// lastEntry is the last one whose sequence number is at most `seq`.
func (f *groupFiles) lastEntry(seq uint64) (record, error) {
	for i := len(f.records) - 1; i >= 0; i-- {
		if f.records[i].isEntry && f.records[i].seq <= seq {
			return f.records[i], nil
		}
	}
	return record{}, errNoTarget
}

func (f *groupFiles) atLastEntry(*rand.Rand) (place, error) {
	last, err := f.lastEntry(^uint64(0))
	return last.place, err
}

// inEarlierRecord draws a byte of a record's header in a block before the last entry that is known to be durable. So the end of
// the log stays intact, and proves that the damage is no torn write.
func (f *groupFiles) inEarlierRecord(random *rand.Rand) (place, error) {
	if len(f.records) == 0 {
		return place{}, errNoTarget
	}
	last, err := f.lastEntry(f.records[len(f.records)-1].durable)
	n := 0
	for err == nil && (f.records[n].path != last.path || f.records[n+1].offset <= last.offset/blockBytes*blockBytes) {
		n++
	}
	if n == 0 {
		return place{}, errNoTarget
	}
	chosen := f.records[random.Intn(n)]
	return place{chosen.path, chosen.offset + random.Intn(recordHeaderBytes)}, nil
}

// inLastSegment draws a byte before the last entry, in the segment of that entry.
func (f *groupFiles) inLastSegment(random *rand.Rand) (place, error) {
	last, err := f.lastEntry(^uint64(0))
	if err != nil {
		return place{}, err
	}
	return place{last.path, random.Intn(last.offset)}, nil
}

func (f *groupFiles) inNewestSnapshot(random *rand.Rand) (place, error) {
	if len(f.snapshots) == 0 {
		return place{}, errNoTarget
	}
	path := f.snapshots[len(f.snapshots)-1]
	data, err := os.ReadFile(path)
	return place{path, usedByte(data, random)}, err
}

func flipAt(_ *groupFiles, at place) (string, error) {
	return "a bit flipped in " + at.String(), flipBit(at.path, int64(at.offset))
}

func zeroAt(_ *groupFiles, at place) (string, error) {
	file, err := os.OpenFile(at.path, os.O_WRONLY|os.O_SYNC, 0)
	if err != nil {
		return "", err
	}
	at.offset -= at.offset % blockBytes
	_, err = file.WriteAt(make([]byte, blockBytes), int64(at.offset))
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	return "a block zeroed in " + at.String(), err
}

func cutAt(_ *groupFiles, at place) (string, error) {
	return "cut " + at.String(), os.Truncate(at.path, int64(at.offset))
}

func deleteAt(_ *groupFiles, at place) (string, error) {
	return "deleted " + filepath.Base(at.path), os.Remove(at.path)
}

func deleteAll(f *groupFiles, _ place) (string, error) {
	for _, path := range append(f.segments, f.snapshots...) {
		if err := os.Remove(path); err != nil {
			return "", err
		}
	}
	return "deleted all segments and snapshots", nil
}

// extent is what a harm destroys.
type extent int

const (
	ofSnapshot extent = iota
	ofEarlierRecords
	ofLogEnd
	ofEverything
)

// harm is one kind of damage to a node's files.
type harm struct {
	extent extent
	where  func(*groupFiles, *rand.Rand) (place, error)
	do     func(*groupFiles, place) (string, error)
}

var harms = []harm{
	{ofSnapshot, (*groupFiles).inNewestSnapshot, flipAt},
	{ofSnapshot, (*groupFiles).inNewestSnapshot, zeroAt},
	{ofSnapshot, (*groupFiles).inNewestSnapshot, cutAt},
	{ofSnapshot, (*groupFiles).inNewestSnapshot, deleteAt},
	{ofEarlierRecords, (*groupFiles).inEarlierRecord, flipAt},
	{ofEarlierRecords, (*groupFiles).inEarlierRecord, zeroAt},
	{ofLogEnd, (*groupFiles).atLastEntry, flipAt},
	{ofLogEnd, (*groupFiles).atLastEntry, zeroAt},
	{ofLogEnd, (*groupFiles).inLastSegment, cutAt},
	{ofLogEnd, (*groupFiles).atLastEntry, deleteAt},
	{ofEverything, (*groupFiles).atLastEntry, deleteAll},
}

// drawHarm gives one of at most this extent. All those extents are equally likely.
func drawHarm(random *rand.Rand, most extent) harm {
	wanted := extent(random.Intn(int(most) + 1))
	for {
		if h := harms[random.Intn(len(harms))]; h.extent == wanted {
			return h
		}
	}
}

// inflict damages the files in a group's folder, and says how. Nobody may write to them meanwhile.
func (h harm) inflict(dir string, random *rand.Rand) (string, error) {
	files, err := readGroupFiles(dir)
	if err != nil {
		return "", err
	}
	at, err := h.where(files, random)
	if err != nil {
		return "", err
	}
	return h.do(files, at)
}
